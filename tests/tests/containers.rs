//! Runs the Compose files of `deploy/` in real containers, through first starts and failures.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use bindery_tests::count::scaled;
use bindery_tests::disk::SmallDisk;
use bindery_tests::peons;
use bindery_tests::ports::free_port;
use bindery_tests::process::{ADMIN_DN, SUFFIX};
use bindery_tests::skip;
use bindery_tests::support::fails;

const IMAGE: &str = "bindery:test";

/// Returns the installed Compose command, or the reason to skip these tests.
fn compose_program() -> Result<Vec<&'static str>, String> {
    let answers = |program: &[&str]| {
        let output = Command::new(program[0]).args(&program[1..]).output();
        output.is_ok_and(|output| output.status.success())
    };
    if !answers(&["docker", "info"]) {
        return Err("no Docker engine answers".into());
    }
    if std::env::var_os("BINDERY_STATIC").is_none() {
        return Err("BINDERY_STATIC names no static binary (deploy/static makes one; tests/run does both)".into());
    }
    [vec!["docker", "compose"], vec!["docker-compose"]]
        .into_iter()
        .find(|program| answers(&[program.as_slice(), &["version"]].concat()))
        .ok_or_else(|| "neither \"docker compose\" nor \"docker-compose\" is installed".into())
}

fn deploy() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy")
}

fn build_image() {
    static BUILD: Once = Once::new();
    BUILD.call_once(|| drop(succeeded(Command::new(deploy().join("image")).arg(IMAGE))));
}

/// A Compose project in a copy of `deploy/`, as a user would set it up.
struct Project {
    program: Vec<&'static str>,
    directory: tempfile::TempDir,
    name: String,
    /// Each node's LDAP and LDAPS port.
    ports: Vec<(u16, u16)>,
}

impl Project {
    /// Builds the image and copies `compose.yaml`, substituting free ports.
    fn new(program: Vec<&'static str>) -> Project {
        let deploy = deploy();
        build_image();
        let directory = tempfile::Builder::new().prefix("bindery-containers-").tempdir().expect("temporary directory");
        for folder in ["schema", "ldif"] {
            std::fs::create_dir(directory.path().join(folder)).expect("created");
        }
        std::fs::copy(deploy.join("upgrade"), directory.path().join("upgrade")).expect("copied");
        let mut text = std::fs::read_to_string(deploy.join("compose.yaml")).expect("compose.yaml");
        let ports: Vec<(u16, u16)> = (0..5).map(|_| (free_port(), free_port())).collect();
        for (i, (ldap, ldaps)) in (0..).zip(&ports) {
            for (from, to, inside) in [(1389 + i, ldap, 1389), (1636 + i, ldaps, 1636)] {
                let published = format!(":{from}:{inside}\"");
                assert!(text.contains(&published), "{published}");
                text = text.replace(&published, &format!(":{to}:{inside}\""));
            }
        }
        std::fs::write(directory.path().join("compose.yaml"), text).expect("written");
        static PROJECTS: AtomicU32 = AtomicU32::new(0);
        let name = format!("bindery-test-{}-{}", std::process::id(), PROJECTS.fetch_add(1, Ordering::Relaxed));
        Project { program, directory, name, ports }
    }

    /// Replaces the first occurrence of `from` in `compose.yaml`.
    fn edit(&self, from: &str, to: &str) {
        let path = self.file("compose.yaml");
        let text = std::fs::read_to_string(&path).expect("compose.yaml");
        assert!(text.contains(from), "{from}");
        std::fs::write(path, text.replacen(from, to, 1)).expect("written");
    }

    /// Removes a node's container and data volume.
    fn discard(&self, node: usize) {
        self.compose(&["--profile", "five", "rm", "-s", "-f", &format!("node{node}")]);
        docker(&["volume", "rm", &format!("{}_data{node}", self.name)]);
    }

    /// Returns the names and addresses of the voters.
    fn voters(&self) -> Vec<(String, String)> {
        let output = self.bindery(1, &["member", "list", "-o", "json"]);
        let listed: Vec<serde_json::Value> = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
        let voters = listed.iter().filter(|member| member["voter"] == true);
        voters.map(|member| (text(&member["name"]), text(&member["address"]))).collect()
    }

    fn wait_voters(&self, condition: impl Fn(&[(String, String)]) -> bool) {
        let end = Instant::now() + Duration::from_secs(60);
        while !condition(&self.voters()) {
            assert!(Instant::now() < end, "{:?}\n{}", self.voters(), self.compose(&["logs", "--tail", "40"]));
            std::thread::sleep(Duration::from_millis(250));
        }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.in_folder(self.program[0]);
        command.args(&self.program[1..]).args(arguments);
        command
    }

    fn in_folder(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .env("COMPOSE_PROJECT_NAME", &self.name)
            .current_dir(self.directory.path())
            .env("BINDERY_IMAGE", IMAGE)
            .env("BINDERY_MEMORY", "160MiB")
            .env("BINDERY_PUBLISH", "127.0.0.1")
            .stdin(Stdio::null());
        command
    }

    fn compose(&self, arguments: &[&str]) -> String {
        succeeded(&mut self.command(arguments))
    }

    /// Runs a command in a node's container. The tests poll with this, so it bypasses Compose,
    /// whose first version takes a second to start.
    fn bindery(&self, node: usize, arguments: &[&str]) -> Output {
        let mut command = self.in_folder("docker");
        command.args(["exec", &self.container(node), "/bindery"]).args(arguments).output().expect("docker runs")
    }

    fn status(&self, node: usize) -> serde_json::Value {
        serde_json::from_slice(&self.bindery(node, &["status", "-o", "json"]).stdout).unwrap_or_default()
    }

    /// Waits until there is a leader and all of `nodes` are reachable and caught up.
    fn wait_whole(&self, nodes: &[usize], limit: Duration) {
        let end = Instant::now() + limit;
        loop {
            let status = self.status(nodes[0]);
            let list = status["nodes"].as_array().cloned().unwrap_or_default();
            let is_well = |node: &usize| {
                list.iter().any(|known| {
                    known["name"] == format!("node{node}") && known["reachable"] == true && known["lag"] == 0
                })
            };
            if status["leader"].is_string() && nodes.iter().all(is_well) {
                return;
            }
            assert!(Instant::now() < end, "{status:#}\n{}", self.compose(&["logs", "--tail", "40"]));
            std::thread::sleep(Duration::from_millis(250));
        }
    }

    fn leader(&self, asked: usize) -> usize {
        let leader = self.status(asked)["leader"].as_str().and_then(|name| name.strip_prefix("node")?.parse().ok());
        leader.expect("a leader")
    }

    fn container(&self, node: usize) -> String {
        let labels = [format!("project={}", self.name), format!("service=node{node}"), "oneoff=False".to_owned()];
        let [project, service, regular] = labels.map(|label| format!("--filter=label=com.docker.compose.{label}"));
        docker(&["ps", "-aq", &project, &service, &regular]).trim().to_owned()
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Builds an ldap-utils command that connects from the host over LDAPS, using the password
    /// that the first start generated.
    fn client(&self, program: &str, node: usize) -> Command {
        let mut command = Command::new(program);
        command
            .args(["-x", "-o", "nettimeout=5", "-H", &format!("ldaps://127.0.0.1:{}", self.ports[node - 1].1)])
            .args(["-D", ADMIN_DN, "-w", self.password().trim()])
            .env("LDAPTLS_CACERT", self.file("ca.crt"));
        command
    }

    fn password(&self) -> String {
        std::fs::read_to_string(self.file("admin-password")).expect("admin-password")
    }

    fn search(&self, node: usize, filter: &str) -> Result<String, String> {
        let mut command = self.client("ldapsearch", node);
        let output = command.args(["-LLL", "-o", "ldif-wrap=no", "-b", SUFFIX, filter, "uid"]).output();
        let output = output.expect("ldapsearch is installed (Debian: ldap-utils)");
        match output.status.success() {
            true => Ok(String::from_utf8(output.stdout).expect("UTF-8")),
            false => Err(String::from_utf8_lossy_owned(output.stderr)),
        }
    }

    fn delete(&self, node: usize, dn: &str) {
        succeeded(self.client("ldapdelete", node).arg(dn));
    }

    fn finds(&self, node: usize, uid: &str) {
        let end = Instant::now() + Duration::from_secs(30);
        loop {
            let found = self.search(node, &format!("(uid={uid})"));
            if found.as_ref().is_ok_and(|found| found.contains(&format!("\nuid: {uid}\n"))) {
                return;
            }
            assert!(Instant::now() < end, "{uid} at node{node}: {found:?}");
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// Adds an entry through a node, retrying until the cluster accepts it.
    fn add(&self, node: usize, uid: &str) {
        let ldif = format!("dn: uid={uid},{SUFFIX}\nobjectClass: inetOrgPerson\nuid: {uid}\ncn: {uid}\nsn: {uid}\n");
        let end = Instant::now() + Duration::from_secs(30);
        loop {
            let loaded = self.load(node, ldif.as_bytes(), &["--existing", "skip"]);
            if loaded.status.success() {
                return;
            }
            assert!(Instant::now() < end, "{}", String::from_utf8_lossy(&loaded.stderr));
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    fn load(&self, node: usize, ldif: &[u8], options: &[&str]) -> Output {
        let node = format!("node{node}");
        let arguments = [&["exec", "-T", &node, "/bindery", "load", "-"][..], options].concat();
        fed(&mut self.command(&arguments), ldif)
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        let _ = self.command(&["--profile", "five", "down", "--volumes", "--timeout", "5"]).output();
    }
}

/// Runs a command with `input` on its standard input.
fn fed(command: &mut Command, input: &[u8]) -> Output {
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("runs");
    // If the command exits early, its output explains why.
    let _ = child.stdin.take().expect("piped").write_all(input);
    child.wait_with_output().expect("ends")
}

fn succeeded(command: &mut Command) -> String {
    let output = command.output().expect("runs");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy_owned(output.stdout)
}

fn docker(arguments: &[&str]) -> String {
    succeeded(Command::new("docker").args(arguments))
}

/// Checks that no container of the project has privileges, endless logs or an anonymous volume.
fn assert_confined(project: &Project) {
    let containers = docker(&["ps", "-aq", "--filter", &format!("label=com.docker.compose.project={}", project.name)]);
    assert!(!containers.is_empty());
    for container in containers.lines() {
        let found: serde_json::Value = serde_json::from_str(&docker(&["inspect", container])).expect("JSON");
        let host = &found[0]["HostConfig"];
        assert!(host["ReadonlyRootfs"] == true && host["CapDrop"][0] == "ALL", "{host}");
        assert_eq!(host["SecurityOpt"][0], "no-new-privileges:true");
        assert!(host["LogConfig"]["Config"]["max-size"].is_string(), "{host}");
        for mount in found[0]["Mounts"].as_array().expect("mounts") {
            assert!(mount["Name"].as_str().is_none_or(|name| name.starts_with(&project.name)), "{mount}");
        }
    }
}

/// Fedora and RHEL list modules that crash a static program. The image has none, so a binary that
/// follows this file finds no host at all.
#[test]
fn the_static_binary_loads_no_module_to_look_up_a_host() {
    if let Err(why) = compose_program() {
        return skip(why);
    }
    build_image();
    let folder = tempfile::tempdir().expect("temporary directory");
    let file = folder.path().join("nsswitch.conf");
    std::fs::write(&file, "hosts: myhostname\n").expect("written");
    let mount = format!("--volume={}:/etc/nsswitch.conf:ro", file.display());
    let arguments = ["run", "--rm", "--network=none", &mount, IMAGE, "status", "--endpoint", "localhost:17389"];
    fails(&Command::new("docker").args(arguments).output().expect("docker runs"), "connection refused");
}

/// Three projects with a loopback address each stand for three machines.
#[test]
fn u110_one_node_per_machine_survives_the_loss_of_a_machine() {
    let program = match compose_program() {
        Ok(program) => program,
        Err(why) => return skip(why),
    };
    if !rustix::process::geteuid().is_root() {
        return skip("only root can hand the certificates to the container's user");
    }
    let [high, low] = free_port().to_be_bytes();
    let address = |node: usize| format!("127.{high}.{low}.{node}");
    let nodes = [1, 2, 3].map(|node| format!("node{node}={}", address(node)));
    let desk = tempfile::tempdir().expect("temporary directory");
    let mut init = Command::new(bindery_tests::process::binary());
    init.args(["certs", "init", "certs", "--admin-password", "admin-password", "--owner", "65532"]);
    succeeded(init.args(&nodes).current_dir(&desk));
    let peers = nodes.map(|node| node + ":17389").join(",");
    let machines = [1, 2, 3].map(|node| {
        let project = Project::new(program.clone());
        let settings = format!("BINDERY_ID=node{node}\nBINDERY_PEERS={peers}\nBINDERY_ADDRESS={}\n", address(node));
        std::fs::write(project.file(".env"), settings).expect("written");
        std::fs::write(project.file("compose.yaml"), include_str!("../../deploy/bindery-node/compose.yaml"))
            .expect("written");
        std::fs::rename(desk.path().join(format!("certs/node{node}")), project.file("certs")).expect("moved");
        project.compose(&["up", "-d"]);
        project
    });
    let retry = |node: usize, tool: &str, arguments: &[&str], input: &str, results: &[i32]| {
        let mut client = Command::new(tool);
        client.args(["-x", "-H", &format!("ldaps://{}:1636", address(node)), "-D", ADMIN_DN, "-y", "admin-password"]);
        client.args(arguments).env("LDAPTLS_CACERT", "certs/ca.crt").current_dir(&desk);
        let end = Instant::now() + Duration::from_secs(60);
        while !fed(&mut client, input.as_bytes()).status.code().is_some_and(|code| results.contains(&code)) {
            assert!(Instant::now() < end, "{client:?}\n{}", machines[node - 1].compose(&["logs", "--tail", "40"]));
            std::thread::sleep(Duration::from_millis(200));
        }
    };
    (1..=3).for_each(|node| retry(node, "ldapwhoami", &[], "", &[0]));
    assert_confined(&machines[0]);

    machines[0].compose(&["down", "--volumes", "--timeout", "0"]);
    // 68 means that an attempt with an unknown outcome has added the entry.
    retry(2, "ldapadd", &[], &format!("dn: {SUFFIX}\nobjectClass: domain\n"), &[0, 68]);
    machines[0].compose(&["up", "-d"]);
    retry(1, "ldapsearch", &["-b", SUFFIX], "", &[0]);
}

#[test]
fn a_cluster_comes_up_by_itself_and_heals() {
    let program = match compose_program() {
        Ok(program) => program,
        Err(why) => return skip(why),
    };
    let project = Project::new(program);
    // Provide a schema and entries for the first start.
    let schema = "attributetype ( 1.3.6.1.4.1.32473.1.1 NAME 'badge' EQUALITY caseIgnoreMatch \
                  SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )\n\
                  objectclass ( 1.3.6.1.4.1.32473.1.2 NAME 'badged' SUP top AUXILIARY MAY badge )\n";
    std::fs::write(project.file("schema/badge.schema"), schema).expect("written");
    let count = scaled(5_000, 100_000);
    peons::people(count, &project.file("ldif/people.ldif"));
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(120));
    for node in 1..=3 {
        project.finds(node, "user.4242");
    }

    let extra = format!(
        "dn: uid=first,{SUFFIX}\nobjectClass: inetOrgPerson\nobjectClass: badged\nbadge: 7\nuid: first\ncn: a\nsn: a\n"
    );
    let loaded = project.load(1, extra.as_bytes(), &[]);
    assert!(loaded.status.success(), "{}", String::from_utf8_lossy(&loaded.stderr));

    // The leader's machine dies.
    let leader = project.leader(1);
    let others: Vec<usize> = (1..=3).filter(|node| *node != leader).collect();
    docker(&["kill", &project.container(leader)]);
    project.add(others[0], "after-kill");
    project.finds(others[1], "after-kill");
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(60));
    project.finds(leader, "after-kill");

    // A follower loses its network, and the others keep working.
    let leader = project.leader(1);
    let follower = leader % 3 + 1;
    let network = format!("{}_default", project.name);
    let container = project.container(follower);
    docker(&["network", "disconnect", &network, &container]);
    project.add(leader, "apart");
    docker(&["network", "connect", "--alias", &format!("node{follower}"), &network, &container]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(60));
    project.finds(follower, "apart");

    // A follower loses its disk.
    project.discard(follower);
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(120));
    project.finds(follower, "apart");
    project.finds(follower, "user.4242");

    // A full restart must not repeat the initial load and bring back deleted entries.
    project.delete(1, &format!("uid=first,{SUFFIX}"));
    let person = project.search(1, "(uid=user.4242)").expect("found");
    let person = person.lines().find_map(|line| line.strip_prefix("dn: ")).expect("a DN").to_owned();
    project.delete(2, &person);
    project.compose(&["stop"]);
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(60));
    project.finds(1, "after-kill");
    assert!(!project.search(1, "(uid=user.4242)").expect("an answer").contains("user.4242"));
}

/// Follows the "Operations" section of `deploy/README.md`.
#[test]
fn the_operations_in_the_readme_work() {
    let program = match compose_program() {
        Ok(program) => program,
        Err(why) => return skip(why),
    };
    let project = Project::new(program);
    peons::people(500, &project.file("ldif/people.ldif"));
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(120));
    project.finds(1, "user.42");

    assert_confined(&project);

    // Rolling upgrade. A changed setting makes Compose recreate the containers, as an image does.
    project.add(1, "during-2");
    let before = project.compose(&["ps", "-q", "node1", "node2", "node3"]);
    project.edit("x-environment: &environment\n", "x-environment: &environment\n  BINDERY_LOG__LEVEL: info\n");
    succeeded(project.in_folder("sh").args(["upgrade", "0"]));
    assert!(project.compose(&["ps", "-q"]).lines().all(|container| !before.contains(container)));
    project.wait_whole(&[1, 2, 3], Duration::from_secs(60));
    project.add(1, "during-3");
    let raised = project.bindery(2, &["feature", "raise"]);
    assert!(raised.status.success(), "{}", String::from_utf8_lossy(&raised.stderr));

    // The nodes can still connect after all certificates are renewed.
    let renew = ["run", "--rm", "certs", "certs", "renew", "/certs", "--all", "--ca", "/ca", "--owner", "65532"];
    assert!(project.compose(&renew).contains("/certs/node3: new certificate"));
    let end = Instant::now() + Duration::from_secs(30);
    while !(1..=3)
        .all(|node| project.compose(&["logs", &format!("node{node}")]).contains("new certificates are in use"))
    {
        assert!(Instant::now() < end, "{}", project.compose(&["logs", "--tail", "40"]));
        std::thread::sleep(Duration::from_millis(500));
    }
    project.compose(&["restart", "node2"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(60));

    // Change the administrator's password.
    let mut command = project.command(&["exec", "-T", "node2", "/bindery", "passwd", "--admin"]);
    assert!(fed(&mut command, b"another one").status.success());
    assert!(project.search(1, "(uid=user.42)").is_err());
    std::fs::write(project.file("admin-password"), "another one").expect("written");
    project.finds(3, "during-3");

    // Restore one entry from a backup.
    project.compose(&["run", "--rm", "-T", "backup", "backup", "/backups/today"]);
    let change = project.command(&["run", "--rm", "-T", "backup", "config", "set", "unique", "mail"]).output();
    bindery_tests::support::fails(&change.expect("compose runs"), "only reading and backups");
    let lost = format!("uid=during-3,{SUFFIX}");
    project.delete(1, &lost);
    let dumped = project.compose(&["run", "--rm", "-T", "backup", "dump", "--from", "/backups/today", "--base", &lost]);
    assert!(project.load(2, dumped.as_bytes(), &["--existing", "skip"]).status.success(), "{dumped}");
    project.finds(3, "during-3");

    // Lose all volumes and restore the directory from a backup.
    let backup = project.bindery(1, &["backup", "-"]);
    assert!(backup.status.success(), "{}", String::from_utf8_lossy(&backup.stderr));
    project.add(2, "after-backup");
    let since = "run --rm -T -e TMPDIR=/backups backup history --since-backup - --ldif repeat";
    let later = fed(&mut project.command(&since.split(' ').collect::<Vec<_>>()), &backup.stdout);
    bindery_tests::support::succeeds(&later, "dn: uid=after-backup,");
    project.compose(&["down"]);
    for node in 1..=3 {
        docker(&["volume", "rm", &format!("{}_data{node}", project.name)]);
    }
    let restored = fed(&mut project.command(&["run", "--rm", "-T", "node1", "restore", "-"]), &backup.stdout);
    assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(120));
    for node in 1..=3 {
        project.finds(node, "during-2");
    }
}

/// Follows the instructions in `deploy/README.md` for adding, removing and moving nodes.
#[test]
fn nodes_are_added_removed_and_moved() {
    let program = match compose_program() {
        Ok(program) => program,
        Err(why) => return skip(why),
    };
    let project = Project::new(program);
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(120));
    // The README's first search must return a result before any data is loaded.
    let page = include_str!("../../deploy/README.md");
    let search = page.lines().find(|line| line.starts_with("    ldapsearch")).expect("a search");
    let mut shell = Command::new("sh");
    shell.args(["-c", &search.replace(":1636", &format!(":{}", project.ports[0].1))]);
    let found = succeeded(shell.env("LDAPTLS_CACERT", "ca.crt").current_dir(project.file("")));
    assert!(found.contains(&format!("namingContexts: {SUFFIX}")), "{found}");
    let top = format!("dn: {SUFFIX}\nobjectClass: organization\nobjectClass: dcObject\no: Example\ndc: example\n");
    assert!(project.load(1, top.as_bytes(), &[]).status.success());

    // Five nodes tolerate the loss of two.
    project.compose(&["--profile", "five", "up", "-d"]);
    for node in [4, 5] {
        let (name, address) = (format!("node{node}"), format!("node{node}:17389"));
        let end = Instant::now() + Duration::from_secs(60);
        while !project.bindery(1, &["member", "add", &name, &address]).status.success() {
            assert!(Instant::now() < end, "{}", project.compose(&["logs", "--tail", "40"]));
            std::thread::sleep(Duration::from_millis(500));
        }
    }
    project.wait_voters(|voters| voters.len() == 5);
    project.wait_whole(&[1, 2, 3, 4, 5], Duration::from_secs(60));
    docker(&["kill", &project.container(2), &project.container(3)]);
    project.add(1, "without-two");
    project.finds(5, "without-two");
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3, 4, 5], Duration::from_secs(60));
    for name in ["node5", "node4"] {
        let removed = project.bindery(1, &["member", "remove", name]);
        assert!(removed.status.success(), "{}", String::from_utf8_lossy(&removed.stderr));
    }
    project.discard(4);
    project.discard(5);
    project.wait_voters(|voters| voters.len() == 3);
    project.add(2, "three-again");

    // A node moves to a new address and keeps its data.
    let moved = "BINDERY_ID: node3\n      BINDERY_CLUSTER__PEERS: node1=node1:17389,node2=node2:17389,node3=elsewhere:17389\n    \
                 networks:\n      default:\n        aliases: [elsewhere]";
    project.edit("BINDERY_ID: node3", moved);
    project.compose(&["up", "-d"]);
    project.wait_voters(|voters| voters.iter().any(|(name, address)| name == "node3" && address == "elsewhere:17389"));
    project.wait_whole(&[1, 2, 3], Duration::from_secs(60));
    project.add(1, "moved");
    project.finds(3, "moved");

    a_disk_is_full(&project);
    a_clock_jumps(&project);

    // Two of three nodes are lost for good, and the survivor forms a new cluster.
    project.compose(&["stop"]);
    project.compose(&["run", "--rm", "-T", "node1", "recover", "--force-new-cluster"]);
    project.discard(2);
    project.discard(3);
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(120));
    project.finds(2, "moved");
}

/// Moves the leader's clock three days ahead and back. Containers share the host's clock, so the
/// node preloads libfaketime, which requires a dynamically linked binary.
fn a_clock_jumps(project: &Project) {
    let folders = std::fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let libraries = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
    let Some(library) = libraries.into_iter().find(|path| path.exists()) else {
        return skip("a clock jump: libfaketime is not installed (Debian: faketime)");
    };
    bindery_tests::process::assert_preloadable();
    let folder = project.file("clock");
    std::fs::create_dir(&folder).expect("created");
    std::fs::copy(library, folder.join("library.so")).expect("copied");
    std::fs::copy(bindery_tests::process::binary(), folder.join("bindery")).expect("copied");
    let set = |offset: &str| std::fs::write(folder.join("offset"), offset).expect("written");
    set("+0");
    project.edit(
        "BINDERY_ID: node3",
        "BINDERY_ID: node3\n      LD_PRELOAD: /clock/library.so\n      FAKETIME_TIMESTAMP_FILE: /clock/offset\n      \
         FAKETIME_NO_CACHE: 1\n      FAKETIME_DONT_FAKE_MONOTONIC: 1",
    );
    let node = "  node3:\n";
    project.edit(node, &format!("{node}    entrypoint: [/clock/bindery]\n    command: serve\n"));
    let volume = "- data3:/var/lib/bindery";
    project
        .edit(volume, &format!("{volume}\n      - ./clock:/clock:ro\n      - /lib:/lib:ro\n      - /lib64:/lib64:ro"));
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(120));
    let end = Instant::now() + Duration::from_secs(30);
    while project.leader(1) != 3 {
        assert!(Instant::now() < end, "{}", project.compose(&["logs", "--tail", "40"]));
        project.bindery(1, &["leader", "transfer", "--to", "node3"]);
    }
    set("+3d");
    let now = || succeeded(Command::new("date").args(["-u", "+%Y%m%d%H"]));
    let before = now();
    std::thread::sleep(Duration::from_secs(2));
    project.add(2, "while-the-clock-is-wrong");
    assert_ne!(project.leader(1), 3, "{}", project.compose(&["logs", "--tail", "40"]));
    let mut command = project.client("ldapsearch", 1);
    let found = succeeded(command.args(["-LLL", "-b", SUFFIX, "(uid=while-the-clock-is-wrong)", "createTimestamp"]));
    let created = found.lines().find_map(|line| line.strip_prefix("createTimestamp: ")).expect("a time");
    assert!([before, now()].iter().any(|hour| created.starts_with(hour.trim())), "{created}");
    set("+0");
    project.finds(3, "while-the-clock-is-wrong");
    project.wait_whole(&[1, 2, 3], Duration::from_secs(60));
}

/// Moves node3 to a small disk and fills that disk temporarily.
fn a_disk_is_full(project: &Project) {
    let folder = project.file("small");
    let disk = match SmallDisk::mount(folder.clone(), 96) {
        Ok(disk) => disk,
        Err(why) => return skip(format_args!("a full disk: {why}")),
    };
    std::os::unix::fs::chown(&folder, Some(65532), Some(65532)).expect("root may chown");
    let (volume, small) = ("- data3:/var/lib/bindery", "- ./small:/var/lib/bindery");
    project.edit(volume, small);
    project.edit("x-environment: &environment\n", "x-environment: &environment\n  BINDERY_RAFT__RETAIN_LOG: 1MiB\n");
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(120));
    disk.fill();
    for at in 0..20 {
        project.add(1 + at % 2, &format!("while-full-{at}"));
    }
    disk.free();
    project.compose(&["up", "-d"]);
    project.wait_whole(&[1, 2, 3], Duration::from_secs(120));
    project.finds(3, "while-full-19");
    project.compose(&["rm", "-s", "-f", "node3"]);
    project.edit(small, volume);
}
