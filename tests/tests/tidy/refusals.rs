//! Pins the texts that a refusal of apply may contain.
//!
//! Replicas store refusals, so two versions that word one differently appear to have diverged.
//! This check cannot tell which texts reach a refusal, and therefore lists all that might.

use std::collections::BTreeSet;
use std::path::Path;

use proc_macro2::{TokenStream, TokenTree};
use syn::visit::{self, Visit};

use crate::imports::is_test;
use crate::{root, sources};

const PINNED: &str = include_str!("refusals.txt");
const CRATES: [&str; 2] = ["node/directory/src", "node/model/src"];
/// No text of these modules reaches a refusal of apply.
const OTHER_MODULES: [&str; 5] = ["tests", "whole", "ldif", "admission", "explain"];
/// The texts of these calls stop the node instead.
const FATAL: [&str; 6] = ["expect", "inconsistent", "assert", "assert_eq", "panic", "unreachable"];

/// Collects the string literals that have several words.
#[derive(Default)]
struct Texts(BTreeSet<String>);

impl Texts {
    fn read_tokens(&mut self, tokens: TokenStream) {
        for token in tokens {
            match token {
                TokenTree::Group(group) => self.read_tokens(group.stream()),
                TokenTree::Literal(literal) => self.visit_lit(&syn::Lit::new(literal)),
                _ => {}
            }
        }
    }
}

fn is_fatal(path: &syn::Path) -> bool {
    path.segments.last().is_some_and(|last| FATAL.iter().any(|name| last.ident == name))
}

impl Visit<'_> for Texts {
    fn visit_lit_str(&mut self, literal: &syn::LitStr) {
        if literal.value().trim().contains(' ') {
            self.0.insert(format!("{:?}", literal.value()));
        }
    }

    fn visit_attribute(&mut self, attribute: &syn::Attribute) {
        if let Some(list) = attribute.meta.require_list().ok().filter(|list| list.path.is_ident("error")) {
            self.read_tokens(list.tokens.clone());
        }
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        if !is_fatal(&call.path) {
            self.read_tokens(call.tokens.clone());
        }
    }

    fn visit_expr(&mut self, expression: &syn::Expr) {
        match expression {
            syn::Expr::Call(call) if matches!(&*call.func, syn::Expr::Path(callee) if is_fatal(&callee.path)) => {}
            syn::Expr::MethodCall(call) if is_fatal(&call.method.clone().into()) => self.visit_expr(&call.receiver),
            _ => visit::visit_expr(self, expression),
        }
    }

    fn visit_item(&mut self, item: &syn::Item) {
        match item {
            syn::Item::Mod(module) if is_test(&module.attrs) => {}
            syn::Item::Fn(function) if is_test(&function.attrs) => {}
            _ => visit::visit_item(self, item),
        }
    }
}

fn may_refuse(path: &Path) -> bool {
    let module = path.strip_prefix(root()).expect("a file of the workspace").with_extension("");
    !module.iter().any(|name| OTHER_MODULES.iter().any(|other| name == *other))
}

#[test]
fn the_refusals_of_apply_keep_their_texts() {
    let (mut files, mut texts) = (Vec::new(), Texts::default());
    CRATES.iter().for_each(|folder| sources(&root().join(folder), &mut files));
    for path in files.iter().filter(|path| may_refuse(path)) {
        let source = std::fs::read_to_string(path).expect("readable source");
        texts.visit_file(&syn::parse_file(&source).expect("Rust"));
    }
    let pinned: BTreeSet<String> = PINNED.lines().map(str::to_owned).collect();
    let mark = |text: &String| format!("{}{text}\n", if pinned.contains(text) { '-' } else { '+' });
    let changes: String = pinned.symmetric_difference(&texts.0).map(mark).collect();
    assert!(
        changes.is_empty(),
        "these texts differ from tests/tests/tidy/refusals.txt:\n{changes}\
         Update that file only if apply words all its refusals as before, at every existing feature level."
    );
}
