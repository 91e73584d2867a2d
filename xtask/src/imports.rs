//! Checks that the files of a crate do not import each other in a circle. `CONTRIBUTING.md` states
//! the rule.
//!
//! `cargo modules --acyclic` does not fit: it compiles rust-analyzer, and it reports a type and its
//! methods as a circle. This check reads only paths, so it does not see method calls.

mod modules;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use self::modules::Crate;
use crate::repository;

/// For each file, the files that it imports, each with the path of one imported item.
type Imports<'a> = BTreeMap<&'a Path, BTreeMap<&'a Path, String>>;

/// Checks each crate that starts at a `lib.rs` or a `main.rs`.
pub fn check() -> Result<()> {
    let circles = circles(&repository::rust_sources()?)?;
    ensure!(
        circles.is_empty(),
        "files import each other in a circle; see \"Imports\" in CONTRIBUTING.md:\n\n{}",
        circles.join("\n\n")
    );
    Ok(())
}

/// Describes the forbidden circles. No circle starts at a file that an earlier one names.
fn circles(sources: &BTreeMap<PathBuf, String>) -> Result<Vec<String>> {
    let mut circles = Vec::new();
    for root in sources.keys() {
        if !root.ends_with("lib.rs") && !root.ends_with("main.rs") {
            continue;
        }
        let krate = Crate::read(root, sources)?;
        let mut imports = imports(&krate);
        // The root contains all other modules, so every circle through it is allowed.
        imports.remove(root.as_path());
        let mut reported = BTreeSet::new();
        for &start in imports.keys() {
            if !reported.contains(start)
                && let Some(circle) = shortest_circle(&imports, start)
            {
                let mut text = start.display().to_string();
                for (file, item) in circle {
                    text += &format!("\n  -> {} ({item})", file.display());
                    reported.insert(file);
                }
                circles.push(text);
            }
        }
    }
    Ok(circles)
}

fn imports(krate: &Crate) -> Imports<'_> {
    let mut imports = Imports::new();
    for (name, module) in &krate.modules {
        let imported = imports.entry(&module.file).or_default();
        for path in &module.paths {
            if let Some(file) = krate.defining_file(name, path)
                && file != module.file
            {
                imported.entry(file).or_insert_with(|| path.join("::"));
            }
        }
    }
    imports
}

/// Returns the fewest imports that lead out of the module `start` and back to its file, each as a
/// file and its item. Circles through a parent of `start` are left to the search from that parent.
fn shortest_circle<'a>(imports: &'a Imports<'_>, start: &Path) -> Option<Vec<(&'a Path, &'a str)>> {
    let mut seen = BTreeSet::new();
    let mut queue = VecDeque::from([(start, false, Vec::new())]);
    while let Some((file, has_left, route)) = queue.pop_front() {
        for (&next, item) in imports.get(file).into_iter().flatten() {
            let has_left = has_left || (next != start && !is_submodule(next, start));
            if is_submodule(start, next) || !seen.insert((next, has_left)) {
                continue;
            }
            let mut route = route.clone();
            route.push((next, item.as_str()));
            if next == start && has_left {
                return Some(route);
            }
            queue.push_back((next, has_left, route));
        }
    }
    None
}

fn is_submodule(file: &Path, parent: &Path) -> bool {
    file.starts_with(parent.with_extension(""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(files: &[(&str, &str)]) -> Vec<String> {
        let sources = files.iter().map(|&(path, text)| (path.into(), text.into()));
        circles(&sources.collect()).unwrap()
    }

    /// Finds the circles if `a.rs` imports `b.rs`, and `b.rs` contains `code`.
    fn find_with(code: &str) -> Vec<String> {
        find(&[
            (
                "lib.rs",
                "mod a; mod b; pub use a::{a, A as Renamed}; mod all { pub use crate::a::*; }",
            ),
            ("a.rs", "use crate::b::B; pub struct A; pub fn a() {}"),
            ("b.rs", &format!("pub struct B; {code}")),
        ])
    }

    #[test]
    fn circle_names_each_file_and_item() {
        let circle = "a.rs\n  -> b.rs (crate::b::B)\n  -> a.rs (super::a::A)";
        assert_eq!(find_with("use super::a::A;"), [circle]);
    }

    #[test]
    fn circle_is_allowed_only_if_one_of_its_modules_contains_the_others() {
        for (parent, y, expected) in [
            ("use x::X;", "use super::A;", 0),
            ("use x::X;", "use crate::Root;", 0),
            ("", "use super::x::X;", 1),
            ("use crate::b::B;", "use super::A;", 1),
        ] {
            let circles = find(&[
                ("lib.rs", "mod a; mod b; struct Root(a::A);"),
                ("a.rs", &format!("pub mod x; mod y; pub struct A; {parent}")),
                ("a/x.rs", "pub struct X(super::y::Y);"),
                ("a/y.rs", &format!("pub struct Y; {y}")),
                ("b.rs", "pub struct B(crate::a::x::X);"),
            ]);
            assert_eq!(circles.len(), expected, "{parent} {y}");
        }
    }

    #[test]
    fn every_form_of_path_is_an_import() {
        for code in [
            "use crate::{a::{A as _}};",
            "use crate::Renamed;",
            "use crate::all::A;",
            "use crate::a::*; fn f(_: Vec<A>) {}",
            "use crate::a::{self}; fn f(_: a::A) {}",
            "pub use crate::a::A; fn f(_: self::A) {}",
            "fn f() { crate::a() }",
            "fn f() { json!({\"key\": super::a::A::new()}) }",
            "mod inline { use super::super::a::A; }",
            "#[cfg(not(test))] use crate::a::A;",
        ] {
            assert_eq!(find_with(code).len(), 1, "{code}");
        }
    }

    #[test]
    fn tests_links_and_reexports_are_not_imports() {
        for code in [
            "#[cfg(test)] mod tests;",
            "#[cfg(test)] use crate::a::A;",
            "impl B { #[cfg(test)] fn f(_: crate::a::A) {} }",
            "/// [`crate::a::A`]\nfn f() {}",
            "pub use crate::a::A;",
            "use other::a::A;",
            "use crate::b::*; use other::*; fn f(_: Unknown) {}",
        ] {
            assert!(find_with(code).is_empty(), "{code}");
        }
    }
}
