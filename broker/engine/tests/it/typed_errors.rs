//! No public function of the workspace returns `Result<_, String>`: an error's type says what can fail.
//!
//! Public means any kind of `pub`, and the methods of traits and their implementations. The test reads the sources.
//! It follows the type aliases of the same package, and the associated types of the same implementation.
//! Aliases are known by name only, so two of one name in a package count as one.

#![allow(clippy::disallowed_methods, reason = "the sources are files")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The folders of the workspace that hold Rust.
const FOLDERS: &[&str] = &["broker", "plugin", "src", "tests"];

/// The words and signs of `source`, without its comments, strings and characters.
fn tokens(source: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = source.trim_start();
    while let Some(first) = rest.chars().next() {
        let length = text_length(rest).unwrap_or_else(|| {
            let word = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
            let is_pair = rest.starts_with("->") || rest.starts_with("::");
            let length = if is_pair { 2 } else { word.max(first.len_utf8()) };
            tokens.push(&rest[..length]);
            length
        });
        rest = rest[length..].trim_start();
    }
    tokens
}

/// The length of the comment, string or character that `rest` starts with.
fn text_length(rest: &str) -> Option<usize> {
    let through = |from: usize, end: &str| rest[from..].find(end).map_or(rest.len(), |at| from + at + end.len());
    match rest.as_bytes() {
        [b'/', b'/', ..] => Some(through(2, "\n")),
        [b'/', b'*', ..] => Some(through(2, "*/")),
        [b'\'', b'\\', ..] => Some(through(3, "'")),
        [b'\'', _, b'\'', ..] => Some(3),
        bytes @ [b'"', ..] => {
            let mut at = 1;
            while bytes[at] != b'"' {
                at += if bytes[at] == b'\\' { 2 } else { 1 };
            }
            Some(at + 1)
        }
        [b'r', raw @ ..] | [b'b', b'r', raw @ ..] => {
            let hashes = raw.iter().take_while(|byte| **byte == b'#').count();
            let content = rest.len() - raw.len() + hashes + 1;
            (raw.get(hashes) == Some(&b'"')).then(|| through(content, &format!("\"{}", "#".repeat(hashes))))
        }
        _ => None,
    }
}

/// Splits a signature or a type before the first of `ends` that is outside all brackets.
fn split<'a>(tokens: &'a [&'a str], ends: &[&str]) -> (&'a [&'a str], &'a [&'a str]) {
    let mut depth = 0;
    for (at, token) in tokens.iter().enumerate() {
        match *token {
            _ if depth == 0 && ends.contains(token) => return tokens.split_at(at),
            "<" | "(" | "[" => depth += 1,
            ">" | ")" | "]" => depth -= 1,
            _ => {}
        }
    }
    (tokens, &[])
}

/// Type names that hide what the test looks for.
#[derive(Default)]
struct Aliases<'a> {
    strings: BTreeSet<&'a str>,
    results: BTreeSet<&'a str>,
}

/// A function, or a type alias.
struct Item<'a> {
    name: &'a str,
    /// What the function returns, or what the alias stands for.
    of_type: &'a [&'a str],
    /// Where the trait, or the implementation of a trait, begins that the item is in.
    in_trait: Option<usize>,
}

#[derive(Default)]
struct File<'a> {
    public_functions: Vec<Item<'a>>,
    aliases: Vec<Item<'a>>,
}

impl<'a> File<'a> {
    fn read(tokens: &'a [&'a str]) -> Self {
        let mut file = Self::default();
        let mut open_blocks: Vec<Option<usize>> = Vec::new();
        let mut head_start = 0;
        for at in 0..tokens.len() {
            let head_has = |word: &str| tokens[head_start..at].contains(&word);
            let in_trait = open_blocks.last().copied().flatten();
            match &tokens[at..] {
                ["{", ..] => {
                    let is_trait = head_has("trait") || (head_has("impl") && head_has("for") && !head_has("fn"));
                    open_blocks.push(is_trait.then_some(at));
                    head_start = at;
                }
                ["}", ..] => {
                    open_blocks.pop();
                    head_start = at;
                }
                // The semicolon of an array type ends no item.
                [";", _, "]", ..] => {}
                [";", ..] => head_start = at,
                ["fn", name, rest @ ..] if *name != "(" && (in_trait.is_some() || head_has("pub")) => {
                    let (signature, _) = split(rest, &["{", ";", "where"]);
                    file.public_functions.push(Item { name, of_type: split(signature, &["->"]).1, in_trait });
                }
                ["type", name, rest @ ..] => {
                    if let (_, ["=", of_type @ ..]) = split(split(rest, &[";"]).0, &["="]) {
                        file.aliases.push(Item { name, of_type, in_trait });
                    }
                }
                _ => {}
            }
        }
        file
    }

    fn is_string(&self, of_type: &[&str], item: &Item, aliases: &Aliases) -> bool {
        match of_type {
            ["Self", "::", name] => (self.aliases.iter())
                .filter(|alias| alias.in_trait == item.in_trait && alias.name == *name)
                .any(|alias| self.is_string(alias.of_type, alias, aliases)),
            [.., name] => *name == "String" || aliases.strings.contains(name),
            [] => false,
        }
    }

    /// Whether a `Result<_, String>` is anywhere in the item's type.
    fn has_string_error(&self, item: &Item, aliases: &Aliases) -> bool {
        (0..item.of_type.len()).any(|at| {
            if let ["Result", "<", arguments @ ..] = &item.of_type[at..]
                && let (_, [",", error @ ..]) = split(arguments, &[",", ">"])
            {
                return self.is_string(split(error, &[",", ">"]).0, item, aliases);
            }
            aliases.results.contains(item.of_type[at])
        })
    }
}

impl<'a> Aliases<'a> {
    /// Those of the files, also where one alias stands for another.
    fn of(files: &[File<'a>]) -> Self {
        let mut known = Self::default();
        let mut has_grown = true;
        while std::mem::take(&mut has_grown) {
            for file in files {
                for alias in file.aliases.iter().filter(|alias| alias.in_trait.is_none()) {
                    has_grown |= file.is_string(alias.of_type, alias, &known) && known.strings.insert(alias.name);
                    has_grown |= file.has_string_error(alias, &known) && known.results.insert(alias.name);
                }
            }
        }
        known
    }
}

/// For each source of a package, the names of its public functions whose error is a `String`.
fn offenders(sources: &[String]) -> Vec<Vec<String>> {
    let tokens: Vec<Vec<&str>> = sources.iter().map(|source| tokens(source)).collect();
    let files: Vec<File> = tokens.iter().map(|tokens| File::read(tokens)).collect();
    let aliases = Aliases::of(&files);
    let names = |file: &File| {
        let found = file.public_functions.iter().filter(|function| file.has_string_error(function, &aliases));
        found.map(|function| function.name.to_owned()).collect()
    };
    files.iter().map(names).collect()
}

/// Adds the Rust files below `folder` to `packages`, by the folder of their package.
fn collect(folder: &Path, package: &Path, packages: &mut BTreeMap<PathBuf, Vec<PathBuf>>) {
    let package = if folder.join("Cargo.toml").exists() { folder } else { package };
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = entry.path();
        if entry.file_type().unwrap().is_dir() && !path.ends_with("target") && !path.ends_with("node_modules") {
            collect(&path, package, packages);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            packages.entry(package.to_owned()).or_default().push(path);
        }
    }
}

#[test]
fn no_public_function_has_a_string_as_its_error() {
    let engine = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = engine.ancestors().nth(2).unwrap();
    let mut packages = BTreeMap::new();
    for folder in FOLDERS {
        collect(&root.join(folder), root, &mut packages);
    }
    assert!(packages.contains_key(root) && packages.contains_key(engine), "the sources were not found");

    let mut found = Vec::new();
    for paths in packages.values() {
        let sources: Vec<String> = paths.iter().map(|path| fs::read_to_string(path).unwrap()).collect();
        for (path, names) in paths.iter().zip(offenders(&sources)).filter(|(_, names)| !names.is_empty()) {
            found.push(format!("{}: {}", path.strip_prefix(root).unwrap().display(), names.join(", ")));
        }
    }
    found.sort();
    assert!(found.is_empty(), "give these functions an error type, with `thiserror`:\n{}", found.join("\n"));
}

#[test]
fn a_string_error_is_found_in_each_form() {
    for source in [
        "pub fn f() -> Result<(), String> {}",
        "pub(crate) async fn f() -> std::result::Result<(u8, [u8; 2]), std::string::String> {}",
        "impl A { pub(super) fn f<F: Fn() -> u8>(\n a: F,\n) -> Result<\n Map<u8, u8>,\n String,\n> where F: Send {} }",
        "pub fn f() -> Result<Option<Result<u8, String>>, Error> {}",
        "pub fn f() -> impl Future<Output = Result<u8, String>> {}",
        "trait A { fn g() {} fn f() -> Result<(), String>; }",
        "impl A for [u8; 2] { fn f() -> Result<(), String> {} }",
        "impl FromStr for A { type Err = String; fn f() -> Result<Self, Self::Err> {} }",
        "pub fn f() -> A<u8> {} type A<T = ()> = B<T>; type B<T> = Result<T, Why>; type Why = String;",
        "type Result<T> = std::result::Result<T, String>; pub fn f() -> Result<u8> {}",
        r#"fn g<'a>() { ('"', '\'', "\"//", r"\") } pub fn f() -> Result<(), String> {}"#,
    ] {
        assert_eq!(offenders(&[source.to_owned()]), [["f"]], "{source}");
    }
    let two_files = ["pub fn f() -> A {}", "pub type A = Result<(), String>;"].map(str::to_owned);
    assert_eq!(offenders(&two_files), [vec!["f"], vec![]]);
}

#[test]
fn other_functions_pass() {
    for source in [
        "pub struct A; fn f() -> Result<(), String> {}",
        "impl A { pub fn g() {} fn f() -> Result<(), String> {} }",
        "impl A for B { fn g() { fn f() -> Result<(), String> {} } }",
        "pub fn f() -> Result<String, Error> {}",
        "pub fn f() -> io::Result<(u8, String)> {}",
        "pub fn f() -> Result<Map<u8, String>, Rejected<String>> {}",
        "pub fn f(g: impl Fn() -> Result<(), String>) {}",
        "impl A for B { type E = String; } impl A for C { type E = u8; fn f() -> Result<(), Self::E> {} }",
        "// pub fn f() -> Result<(), String> {}\n/* pub fn f() -> Result<(), String> {} */",
        r##"const A: &str = r#"" pub fn f() -> Result<(), String> {}"#;"##,
    ] {
        assert!(offenders(&[source.to_owned()])[0].is_empty(), "{source}");
    }
}
