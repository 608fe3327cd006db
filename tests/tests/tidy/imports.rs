//! Finds out which file of a crate uses which.
//!
//! A path counts for the file that defines the item, so a re-export cannot hide an import. Test
//! code is left out. Method calls name no path, so they are not seen.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proc_macro2::{TokenStream, TokenTree};
use syn::visit::{self, Visit};

/// A module's path from the root of its crate.
pub type ModulePath = Vec<String>;

/// One file's use of an item that another file defines.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Import {
    pub from: ModulePath,
    pub to: ModulePath,
    pub item: String,
}

/// The names and paths in one file.
#[derive(Default)]
struct File {
    children: Vec<String>,
    defined: BTreeSet<String>,
    /// The path behind each name that a `use` introduces.
    aliases: BTreeMap<String, Vec<String>>,
    globs: Vec<Vec<String>>,
    used: BTreeSet<Vec<String>>,
    /// The number of inline modules around the item being visited.
    inline_depth: usize,
}

pub fn is_test(attributes: &[syn::Attribute]) -> bool {
    attributes.iter().filter_map(|attribute| attribute.meta.require_list().ok()).any(|list| {
        let condition = list.tokens.to_string().replace(' ', "");
        list.path.is_ident("cfg") && (condition == "test" || condition.starts_with("all(test,"))
    })
}

impl File {
    /// Makes a path in an inline module relative to the file.
    fn relative(&self, path: &[String]) -> Vec<String> {
        let ups = path.iter().take(self.inline_depth).take_while(|segment| *segment == "super").count();
        path[ups..].to_vec()
    }

    fn read_use(&mut self, prefix: &[String], tree: &syn::UseTree, re_export: bool) {
        let extended = |name: &syn::Ident| [prefix, &[name.to_string()][..usize::from(name != "self")]].concat();
        let (path, alias) = match tree {
            syn::UseTree::Path(path) => return self.read_use(&extended(&path.ident), &path.tree, re_export),
            syn::UseTree::Group(group) => {
                return group.items.iter().for_each(|tree| self.read_use(prefix, tree, re_export));
            }
            syn::UseTree::Name(name) => (extended(&name.ident), extended(&name.ident).pop()),
            syn::UseTree::Rename(rename) => (extended(&rename.ident), Some(rename.rename.to_string())),
            syn::UseTree::Glob(_) => (prefix.to_vec(), None),
        };
        let path = self.relative(&path);
        match alias {
            Some(alias) => drop(self.aliases.insert(alias, path.clone())),
            None => self.globs.push(path.clone()),
        }
        if !re_export {
            self.used.insert(path);
        }
    }

    /// Collects the paths with at least two segments from the arguments of a macro.
    fn read_tokens(&mut self, tokens: TokenStream) {
        let (mut path, mut colons) = (Vec::new(), 0);
        for token in tokens {
            match &token {
                TokenTree::Punct(punct) if punct.as_char() == ':' => {
                    colons += 1;
                    continue;
                }
                TokenTree::Ident(name) if colons == 2 => {
                    path.push(name.to_string());
                    self.used.insert(self.relative(&path));
                }
                TokenTree::Ident(name) => path = vec![name.to_string()],
                TokenTree::Group(group) => self.read_tokens(group.stream()),
                _ => path.clear(),
            }
            colons = 0;
        }
    }
}

impl Visit<'_> for File {
    fn visit_item(&mut self, item: &syn::Item) {
        let (attributes, name) = match item {
            syn::Item::Const(item) => (&item.attrs, Some(&item.ident)),
            syn::Item::Enum(item) => (&item.attrs, Some(&item.ident)),
            syn::Item::Fn(item) => (&item.attrs, Some(&item.sig.ident)),
            syn::Item::Static(item) => (&item.attrs, Some(&item.ident)),
            syn::Item::Struct(item) => (&item.attrs, Some(&item.ident)),
            syn::Item::Trait(item) => (&item.attrs, Some(&item.ident)),
            syn::Item::Type(item) => (&item.attrs, Some(&item.ident)),
            syn::Item::Impl(item) => (&item.attrs, None),
            syn::Item::Macro(item) => (&item.attrs, None),
            syn::Item::Mod(item) => (&item.attrs, None),
            syn::Item::Use(item) => (&item.attrs, None),
            _ => return,
        };
        if !is_test(attributes) {
            self.defined.extend(name.map(ToString::to_string));
            visit::visit_item(self, item);
        }
    }

    fn visit_item_mod(&mut self, item: &syn::ItemMod) {
        if item.content.is_none() {
            self.children.push(item.ident.to_string());
        }
        self.inline_depth += 1;
        visit::visit_item_mod(self, item);
        self.inline_depth -= 1;
    }

    fn visit_item_use(&mut self, item: &syn::ItemUse) {
        self.read_use(&[], &item.tree, !matches!(item.vis, syn::Visibility::Inherited));
    }

    fn visit_path(&mut self, path: &syn::Path) {
        let segments: Vec<String> = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        self.used.insert(self.relative(&segments));
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        self.read_tokens(call.tokens.clone());
    }

    fn visit_visibility(&mut self, _: &syn::Visibility) {}
}

/// The product files of one crate.
pub struct Crate(BTreeMap<ModulePath, File>);

/// No chain of re-exports is longer. The limit ends the search for a name that refers to itself.
const HOPS_MAX: usize = 6;

impl Crate {
    /// Reads `lib.rs` in `source` and every module that it declares.
    pub fn read(source: &Path) -> Crate {
        let mut files = BTreeMap::new();
        let mut pending = vec![ModulePath::new()];
        while let Some(module) = pending.pop() {
            let stem = source.join(if module.is_empty() { "lib".to_owned() } else { module.join("/") });
            let text = std::fs::read_to_string(stem.with_extension("rs"))
                .or_else(|_| std::fs::read_to_string(stem.join("mod.rs")))
                .unwrap_or_else(|error| panic!("{}: {error}", stem.display()));
            let mut file = File::default();
            file.visit_file(&syn::parse_file(&text).unwrap_or_else(|error| panic!("{}: {error}", stem.display())));
            pending.extend(file.children.iter().map(|child| [&module[..], std::slice::from_ref(child)].concat()));
            files.insert(module, file);
        }
        Crate(files)
    }

    pub fn top_modules(&self) -> BTreeSet<&str> {
        self.0.keys().filter_map(|module| module.first()).map(String::as_str).collect()
    }

    /// Finds the file and name of the item that `path` means in `module`, or `None` for a module.
    /// Local variables and items of other crates resolve to the last file that names them.
    fn resolve(&self, module: &[String], path: &[String], hops: usize) -> Option<(ModulePath, String)> {
        let (first, rest) = path.split_first()?;
        let file = &self.0[module];
        match first.as_str() {
            "crate" => return self.resolve(&[], rest, hops),
            "self" => return self.resolve(module, rest, hops),
            "super" => return self.resolve(module.split_last()?.1, rest, hops),
            _ => {}
        }
        // A function may have the name of a module.
        let may_be_item = rest.is_empty() && (file.defined.contains(first) || file.aliases.contains_key(first));
        if file.children.contains(first) && !may_be_item {
            return self.resolve(&[module, &path[..1]].concat(), rest, hops);
        }
        let here = (module.to_vec(), first.clone());
        if hops == HOPS_MAX || (rest.is_empty() && file.defined.contains(first)) {
            return Some(here);
        }
        if let Some(target) = file.aliases.get(first) {
            return self.resolve(module, &[target, rest].concat(), hops + 1);
        }
        let mut globbed = file.globs.iter().filter_map(|glob| self.resolve(module, &[glob, path].concat(), hops + 1));
        Some(globbed.find(|(to, _)| self.0[to].defined.contains(first)).unwrap_or(here))
    }

    pub fn imports(&self) -> BTreeSet<Import> {
        let paths = self.0.iter().flat_map(|(from, file)| file.used.iter().map(move |path| (from, path)));
        paths
            .filter_map(|(from, path)| {
                self.resolve(from, path, 0).map(|(to, item)| Import { from: from.clone(), to, item })
            })
            .filter(|import| import.from != import.to)
            .collect()
    }
}

impl Import {
    /// Returns the sibling modules that the import connects. The items of a `mod.rs` count as a
    /// sibling of its children.
    pub fn siblings(&self) -> (String, String) {
        let shared = self.from.iter().zip(&self.to).take_while(|(from, to)| from == to).count();
        let name = |module: &[String]| match module.get(..=shared) {
            Some(sibling) => sibling.join("/"),
            None => format!("{}/mod.rs", module.join("/")),
        };
        (name(&self.from), name(&self.to))
    }
}

impl std::fmt::Display for Import {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} uses {}::{}", self.from.join("::"), self.to.join("::"), self.item)
    }
}

/// Returns the imports that lie on a cycle of sibling modules, at any depth.
pub fn cyclic(imports: &BTreeSet<Import>) -> Vec<&Import> {
    let mut edges: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (from, to) in imports.iter().map(Import::siblings) {
        edges.entry(from).or_default().insert(to);
    }
    let leads_back = |import: &&Import| {
        let (from, to) = import.siblings();
        let (mut seen, mut pending) = (BTreeSet::new(), vec![&to]);
        while let Some(module) = pending.pop() {
            if seen.insert(module) {
                pending.extend(edges.get(module).into_iter().flatten());
            }
        }
        seen.contains(&from)
    };
    imports.iter().filter(leads_back).collect()
}
