//! Replaces the crate `protobuf-build`, as far as the build script of `raft-proto` uses it.
//!
//! The original runs `protoc` 3.x, and bundles none for Apple silicon. This crate parses the `.proto` files in Rust,
//! and passes them to the same code generator.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use protobuf_codegen_pure::Codegen;

/// The generator's way to read an enum field. For an unknown value, it leaves the field at its default.
const LENIENT_ENUM_READ: &str = "::protobuf::rt::read_proto3_enum_with_unknown_fields_into(wire_type, is, &mut ";

#[derive(Default)]
pub struct Builder {
    proto_dir: PathBuf,
    includes: Vec<String>,
}

impl Builder {
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the directory whose files become modules.
    pub fn search_dir_for_protos(&mut self, proto_dir: &str) -> &mut Self {
        self.proto_dir = proto_dir.into();
        self
    }

    /// Sets the directories in which imports are looked up.
    pub fn includes(&mut self, includes: &[String]) -> &mut Self {
        self.includes = includes.to_vec();
        self
    }

    /// Has no effect: Google's files and `rustproto.proto` are built into the parser.
    pub fn include_google_protos(&mut self) -> &mut Self {
        self
    }

    /// Writes the modules, and a `mod.rs` that declares them, to `$OUT_DIR/protos`.
    ///
    /// # Panics
    /// If a file cannot be read, parsed or written. That fails the build.
    pub fn generate(&self) {
        let out_dir = env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR for build scripts");
        if let Err(error) = self.write_modules(&Path::new(&out_dir).join("protos")) {
            panic!("cannot generate code from {}: {error}", self.proto_dir.display());
        }
    }

    fn write_modules(&self, out_dir: &Path) -> io::Result<()> {
        fs::create_dir_all(out_dir)?;
        let mut declarations = String::new();
        for entry in fs::read_dir(&self.proto_dir)? {
            let proto = entry?.path();
            Codegen::new().includes(&self.includes).input(&proto).out_dir(out_dir).run()?;
            let name = proto.file_stem().unwrap_or_default().display();
            let module = out_dir.join(format!("{name}.rs"));
            fs::write(&module, reject_unknown_enum_values(&fs::read_to_string(&module)?))?;
            declarations += &format!("pub mod {name};\n");
        }
        fs::write(out_dir.join("mod.rs"), declarations)
    }
}

/// Makes an unknown enum value a parse error, as the original crate does. Otherwise raft-rs would read an unknown type
/// of membership change as `AddNode`.
fn reject_unknown_enum_values(code: &str) -> String {
    let lines = code.lines().map(|line| strict_enum_read(line).unwrap_or_else(|| line.to_owned()) + "\n");
    let code: String = lines.collect();
    assert!(!code.contains("enum_with_unknown_fields"), "the generator's output has changed: update LENIENT_ENUM_READ");
    code
}

/// Returns the replacement for `line`, if it reads an enum field.
fn strict_enum_read(line: &str) -> Option<String> {
    let (indent, arguments) = line.split_once(LENIENT_ENUM_READ)?;
    let (field, _) = arguments.split_once(',')?;
    let is_varint = "wire_type == ::protobuf::wire_format::WireTypeVarint";
    let error = "::std::result::Result::Err(::protobuf::rt::unexpected_wire_type(wire_type))";
    Some(format!("{indent}if {is_varint} {{{field} = is.read_enum()?;}} else {{return {error};}}"))
}
