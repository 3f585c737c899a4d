//! Macros that generate the binary encoding for the pages of the backup archive's index.
//!
//! The fields and tags are the storage format: a change needs a new [`crate::FORMAT`].

/// The fields, in the given order. One after `;` is of format 2, and is left to the end of the page.
macro_rules! codec_struct {
    ($($ty:ident { $($field:ident),* $(,)? $(; $later:ident)? })*) => { $( const _: () = {
        use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
        impl Codec for $ty {
            fn encode(&self, out: &mut Writer) {
                $( self.$field.encode(out); )*
            }

            fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
                Ok($ty { $( $field: Codec::decode(input)?, )* $( $later: Default::default() )? })
            }
        }
    }; )* };
}

/// A tag, then the fields in the given order.
macro_rules! codec_enum {
    ($ty:ident, $what:literal { $($tag:literal => $variant:ident $({ $($field:ident),* })?),* }) => { const _: () = {
        use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
        impl Codec for $ty {
            fn encode(&self, out: &mut Writer) {
                match self {
                    $( $ty::$variant $({ $($field),* })? => {
                        out.u8($tag);
                        $( $( $field.encode(out); )* )?
                    } )*
                }
            }

            fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
                Ok(match input.u8()? {
                    $( $tag => $ty::$variant $({ $($field: Codec::decode(input)?),* })?, )*
                    tag => return Err(DecodeError::UnknownTag { what: $what, tag }),
                })
            }
        }
    }; };
}

pub(crate) use {codec_enum, codec_struct};
