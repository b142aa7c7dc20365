//! The attribute `smr::stored`. It is re-exported by the crate `smr`, and of no use without it.

use proc_macro::TokenStream;

/// Gives the values of a struct or enum one encoding, which is the same on every replica. So tables, cells
/// and commands can contain them. Each field needs a type with such an encoding: a number, string, vector,
/// option, ordered map or another `#[smr::stored]` type. A floating-point number must not be `NaN`. Hash maps
/// have no such encoding.
///
/// A new field changes the encoding, so stored values become unreadable. Add a variant at the end of an enum,
/// or keep new fields in another table.
#[proc_macro_attribute]
pub fn stored(arguments: TokenStream, item: TokenStream) -> TokenStream {
    if !arguments.is_empty() {
        return "::core::compile_error!(\"`#[smr::stored]` takes no arguments\");"
            .parse()
            .expect("Rust code");
    }
    // The derive macros look for `borsh` in the author's manifest unless an attribute names its path.
    let derives = "#[derive(::smr::borsh::BorshSerialize, ::smr::borsh::BorshDeserialize)]
                   #[borsh(crate = \"::smr::borsh\")]";
    let mut code: TokenStream = derives.parse().expect("Rust code");
    code.extend(item);
    code
}
