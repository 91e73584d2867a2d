//! Reads the modules of a crate, and resolves their paths to the files that define the items.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use proc_macro2::{TokenStream, TokenTree};
use syn::visit::{self, Visit};
use syn::{Attribute, Item, UseTree, Visibility};

/// The segments of a Rust path.
type Segments = Vec<String>;

/// The names and paths in one module, without its tests.
#[derive(Default)]
pub struct Module {
    pub file: PathBuf,
    /// The paths that the code uses. A re-export alone is no use.
    pub paths: BTreeSet<Segments>,
    defined: BTreeSet<String>,
    imported: BTreeMap<String, Segments>,
    globs: Vec<Segments>,
}

/// The modules of a crate, by their paths from its root.
pub struct Crate {
    pub modules: BTreeMap<Segments, Module>,
}

impl Crate {
    /// Reads the crate that starts at the file `root`.
    pub fn read(root: &Path, sources: &BTreeMap<PathBuf, String>) -> Result<Self> {
        let parse = |file: &Path| -> Result<Vec<Item>> {
            let context = || format!("failed to read the module {}", file.display());
            let text = sources.get(file).with_context(context)?;
            Ok(syn::parse_file(text).with_context(context)?.items)
        };
        let mut modules = BTreeMap::new();
        let mut unread = vec![(Segments::new(), root.to_owned(), parse(root)?)];
        while let Some((name, file, items)) = unread.pop() {
            let mut module = Module {
                file,
                ..Module::default()
            };
            for item in items {
                match item {
                    Item::Mod(child) if is_test(&child.attrs) => {}
                    Item::Mod(child) => {
                        let name = [&name[..], &[child.ident.to_string()]].concat();
                        if let Some((_, items)) = child.content {
                            unread.push((name, module.file.clone(), items));
                        } else {
                            let file = root.with_file_name(name.join("/") + ".rs");
                            let items = parse(&file)?;
                            unread.push((name, file, items));
                        }
                    }
                    item => module.visit_item(&item),
                }
            }
            modules.insert(name, module);
        }
        Ok(Self { modules })
    }

    /// Returns the file that defines the item which `path` names in the module `scope`. Returns
    /// `None` for a module, a local variable, or an item of another crate.
    pub fn defining_file(&self, scope: &[String], path: &[String]) -> Option<&Path> {
        self.resolve(scope, path, &mut BTreeSet::new())
    }

    /// `seen` has the names that were already looked up, because globs can lead to each other.
    fn resolve(
        &self,
        scope: &[String],
        path: &[String],
        seen: &mut BTreeSet<Segments>,
    ) -> Option<&Path> {
        let module = self.modules.get(scope)?;
        let (first, rest) = path.split_first()?;
        let name = [scope, std::slice::from_ref(first)].concat();
        match first.as_str() {
            "crate" => self.resolve(&[], rest, seen),
            "self" => self.resolve(scope, rest, seen),
            "super" => self.resolve(scope.split_last()?.1, rest, seen),
            // A function can have the name of a module.
            _ if !rest.is_empty() && self.modules.contains_key(&name) => {
                self.resolve(&name, rest, seen)
            }
            _ => {
                if !seen.insert(name) {
                    return None;
                }
                if let Some(source) = module.imported.get(first)
                    && let Some(file) = self.resolve(scope, &[source, rest].concat(), seen)
                {
                    return Some(file);
                }
                if module.defined.contains(first) {
                    return Some(&module.file);
                }
                let mut globs = module.globs.iter();
                globs.find_map(|glob| self.resolve(scope, &[glob, path].concat(), seen))
            }
        }
    }
}

impl Module {
    fn add_use(&mut self, mut path: Segments, tree: &UseTree, is_reexport: bool) {
        let (name, alias) = match tree {
            UseTree::Name(it) => (&it.ident, None),
            UseTree::Rename(it) => (&it.ident, Some(it.rename.to_string())),
            UseTree::Path(it) => {
                path.push(it.ident.to_string());
                return self.add_use(path, &it.tree, is_reexport);
            }
            UseTree::Group(group) => {
                for tree in &group.items {
                    self.add_use(path.clone(), tree, is_reexport);
                }
                return;
            }
            UseTree::Glob(_) => {
                // The variants of an enum are not tracked, so their import is a use of the enum.
                if path
                    .last()
                    .is_some_and(|it| it.starts_with(char::is_uppercase))
                {
                    self.paths.insert(path);
                } else {
                    self.globs.push(path);
                }
                return;
            }
        };
        if name != "self" {
            path.push(name.to_string());
        }
        if !is_reexport {
            self.paths.insert(path.clone());
        }
        if let Some(name) = alias.or_else(|| path.last().cloned()) {
            self.imported.insert(name, path);
        }
    }

    /// Adds the paths in the arguments of a macro, which need not be valid Rust.
    fn add_tokens(&mut self, tokens: TokenStream) {
        let mut path = Segments::new();
        let mut separator = String::new();
        for token in tokens {
            match token {
                TokenTree::Punct(punct) => {
                    separator.push(punct.as_char());
                    continue;
                }
                TokenTree::Ident(name) if separator == "::" => path.push(name.to_string()),
                TokenTree::Ident(name) if separator != "." => {
                    self.paths.insert(path);
                    path = vec![name.to_string()];
                }
                TokenTree::Group(group) => self.add_tokens(group.stream()),
                TokenTree::Ident(_) | TokenTree::Literal(_) => {}
            }
            separator.clear();
        }
        self.paths.insert(path);
    }
}

impl Visit<'_> for Module {
    fn visit_item(&mut self, item: &Item) {
        let (attributes, name) = match item {
            Item::Const(it) => (&it.attrs, Some(&it.ident)),
            Item::Enum(it) => (&it.attrs, Some(&it.ident)),
            Item::Fn(it) => (&it.attrs, Some(&it.sig.ident)),
            Item::Impl(it) => (&it.attrs, None),
            Item::Macro(it) => (&it.attrs, it.ident.as_ref()),
            Item::Static(it) => (&it.attrs, Some(&it.ident)),
            Item::Struct(it) => (&it.attrs, Some(&it.ident)),
            Item::Trait(it) => (&it.attrs, Some(&it.ident)),
            Item::Type(it) => (&it.attrs, Some(&it.ident)),
            Item::Use(it) => (&it.attrs, None),
            _ => return,
        };
        if !is_test(attributes) {
            self.defined.extend(name.map(ToString::to_string));
            visit::visit_item(self, item);
        }
    }

    fn visit_impl_item_fn(&mut self, method: &syn::ImplItemFn) {
        if !is_test(&method.attrs) {
            visit::visit_impl_item_fn(self, method);
        }
    }

    fn visit_item_use(&mut self, item: &syn::ItemUse) {
        let is_reexport = !matches!(item.vis, Visibility::Inherited);
        self.add_use(Segments::new(), &item.tree, is_reexport);
    }

    fn visit_path(&mut self, path: &syn::Path) {
        let segments = path.segments.iter().map(|it| it.ident.to_string());
        self.paths.insert(segments.collect());
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        self.visit_path(&call.path);
        self.add_tokens(call.tokens.clone());
    }
}

fn is_test(attributes: &[Attribute]) -> bool {
    let mut conditions = attributes.iter().filter(|it| it.path().is_ident("cfg"));
    conditions.any(|it| {
        it.parse_args::<syn::Ident>()
            .is_ok_and(|name| name == "test")
    })
}
