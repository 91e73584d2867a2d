//! The mdBook preprocessor that gives the book a page for each file outside `docs/` that it links
//! to. The links in the Markdown files stay relative, so they also work in the repository.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::{fs, io};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::repository::{self, read};

/// The directory of the added pages within the book. `docs/book.toml` names it too.
const ADDED: &str = "repository";

/// The arguments that mdBook passes.
#[derive(clap::Args)]
pub struct Arguments {
    /// `supports RENDERER`, to which success means yes, or nothing to process the book on stdin.
    question: Vec<String>,
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<()> {
    if !arguments.question.is_empty() {
        return Ok(());
    }
    let (_context, mut book): (Value, Value) = serde_json::from_reader(io::stdin().lock())?;
    let items = book.get_mut("items").and_then(Value::as_array_mut);
    let items = items.context("the book needs mdBook 0.5")?;

    let mut linked = BTreeSet::new();
    let mut number = 1;
    for chapter in items.iter_mut().filter_map(|item| item.get_mut("Chapter")) {
        let source = chapter.get("source_path").and_then(Value::as_str);
        let file = format!("docs/{}", source.context("a chapter has no file")?);
        if let Some(Value::String(content)) = chapter.get_mut("content") {
            *content = redirect_links(content, &file, &page_of(&file), &mut linked);
        }
        number += usize::from(chapter.get("number").is_some_and(Value::is_array));
    }

    // The added pages can link to further files.
    let mut pages = BTreeMap::new();
    while let Some(path) = linked.pop_first() {
        if let Entry::Vacant(page) = pages.entry(path.clone()) {
            page.insert(render(&path, &mut linked)?);
        }
    }
    let chapters = pages.iter().zip(1..).map(|((path, content), index)| {
        chapter(path, Some(&page_of(path)), content, &[number, index], &[])
    });
    let chapters = Vec::from_iter(chapters);
    items.push(chapter("Linked files", None, "", &[number], &chapters));
    println!("{book}");
    Ok(())
}

fn chapter(
    name: &str,
    page: Option<&str>,
    content: &str,
    number: &[usize],
    sub_items: &[Value],
) -> Value {
    json!({"Chapter": {
        "name": name,
        "path": page,
        "content": content,
        "number": number,
        "sub_items": sub_items,
        "parent_names": [],
    }})
}

/// Returns the Markdown that shows a file or directory, and adds the targets of its links.
fn render(path: &str, linked: &mut BTreeSet<String>) -> Result<String> {
    let location = repository::root().join(path);
    if path.ends_with(".md") {
        Ok(redirect_links(&read(path)?, path, &page_of(path), linked))
    } else if location.is_dir() {
        let mut entries = BTreeSet::new();
        for entry in fs::read_dir(&location)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            // Links to all entries would put most of the source code into the book.
            entries.insert(if name.ends_with(".yaml") {
                format!("- [`{name}`]({name})\n")
            } else {
                format!("- `{name}`\n")
            });
        }
        let readme = format!("{path}/README.md");
        let mut text = format!("# `{path}/`\n\n{}\n", String::from_iter(entries));
        if repository::root().join(&readme).exists() {
            text += &read(&readme)?;
        }
        Ok(redirect_links(&text, &readme, &page_of(path), linked))
    } else {
        let language = location.extension().unwrap_or_default().display();
        let text = read(path)?;
        // The fence is longer than any in the file.
        Ok(format!(
            "# `{path}`\n\n`````{language}\n{}\n`````\n",
            text.trim_end()
        ))
    }
}

/// Points the relative links in the `text` of `file` to pages of the book, as seen from `page`.
/// Adds their targets outside `docs/` to `linked`.
fn redirect_links(text: &str, file: &str, page: &str, linked: &mut BTreeSet<String>) -> String {
    let to_top = "../".repeat(page.matches('/').count());
    let mut parts = text.split("](");
    let mut redirected = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (link, rest) = part.split_at(part.find([')', '#']).unwrap_or(0));
        redirected += "](";
        match resolve(file, link) {
            Some(path) => {
                redirected += &format!("{to_top}{}{rest}", page_of(&path));
                if !path.starts_with("docs/") {
                    linked.insert(path);
                }
            }
            None => redirected += part,
        }
    }
    redirected
}

/// Returns the path from the repository root to the target of a link in `file`, if that exists.
fn resolve(file: &str, link: &str) -> Option<String> {
    let mut path = Vec::from_iter(file.split('/'));
    path.pop();
    for name in link.split('/') {
        match name {
            "" | "." => {}
            ".." => path.truncate(path.len().checked_sub(1)?),
            name => path.push(name),
        }
    }
    let path = path.join("/");
    (!link.is_empty() && repository::root().join(&path).exists()).then_some(path)
}

/// Returns the place that a path of the repository has in the book.
fn page_of(path: &str) -> String {
    match path.strip_prefix("docs/") {
        // mdBook renames the first to `index.md` but not the links to it, and omits the second.
        Some("README.md" | "SUMMARY.md") => "index.md".to_owned(),
        Some(page) => page.to_owned(),
        None => format!("{ADDED}/{}.md", path.trim_end_matches(".md")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_that_leave_the_book_lead_to_added_pages() {
        let (file, mut linked) = ("docs/tasks/a.md", BTreeSet::new());
        for (link, expected) in [
            (
                "../../SECURITY.md#memory",
                "../repository/SECURITY.md#memory",
            ),
            ("../../Cargo.toml", "../repository/Cargo.toml.md"),
            ("../../examples/", "../repository/examples.md"),
            ("../README.md", "../index.md"),
            ("drains.md", "../tasks/drains.md"),
            ("#anchor", "#anchor"),
            ("https://example.com/a", "https://example.com/a"),
        ] {
            let text = redirect_links(&format!("[a]({link})."), file, "tasks/a.md", &mut linked);
            assert_eq!(text, format!("[a]({expected})."));
        }
        assert_eq!(
            Vec::from_iter(linked),
            ["Cargo.toml", "SECURITY.md", "examples"]
        );
    }
}
