//! Generates the implementations.

use std::ops::RangeInclusive;

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Data, DataStruct, DeriveInput, Error, Ident, Result, Type};

use crate::attributes::{FieldAttributes, is_adapted};

/// A field and its attributes.
struct DescribedField<'a> {
    name: &'a Ident,
    is_option: bool,
    attributes: FieldAttributes,
}

/// Generates everything for `#[derive(Kafka)]`.
///
/// The methods are `#[inline]`, so that only those in use are compiled: a broker never encodes a request or decodes a
/// response.
pub fn kafka(input: &DeriveInput) -> Result<TokenStream> {
    let fields = describe(input)?;
    let name = &input.ident;
    let adapted = is_adapted(input)?;
    let default = default(&fields);
    let encode = encode(&fields, adapted);
    let decode = decode(&fields, adapted);
    let throttle_time = throttle_time(&fields);
    Ok(quote! {
        impl ::core::default::Default for #name {
            #[inline]
            fn default() -> Self {
                #default
            }
        }

        impl crate::kafka::Field for #name {
            #encode
            #decode
            #throttle_time
        }

        impl crate::kafka::NullableField for #name {}
    })
}

fn describe(input: &DeriveInput) -> Result<Vec<DescribedField<'_>>> {
    let Data::Struct(DataStruct { fields, .. }) = &input.data else {
        return Err(Error::new_spanned(input, "expected a struct"));
    };
    let described = fields.iter().map(|field| {
        let name = field.ident.as_ref();
        Ok(DescribedField {
            name: name.ok_or_else(|| Error::new_spanned(field, "expected a named field"))?,
            is_option: is_option(&field.ty),
            attributes: FieldAttributes::of(field)?,
        })
    });
    described.collect()
}

fn is_option(ty: &Type) -> bool {
    matches!(ty, Type::Path(path) if path.path.segments.last().is_some_and(|s| s.ident == "Option"))
}

impl DescribedField<'_> {
    fn default(&self) -> TokenStream {
        match &self.attributes.default {
            Some(expression) => quote! { #expression },
            None => quote! { ::core::default::Default::default() },
        }
    }

    /// The versions that have it as an ordinary field, in the struct's order.
    fn in_place(&self) -> Option<&RangeInclusive<i16>> {
        let versions = self.attributes.versions.as_ref();
        versions.filter(|_| self.attributes.tag.is_none())
    }

    /// Its tag, and the versions that have it as a tagged field.
    fn tagged(&self) -> Option<(u32, &RangeInclusive<i16>)> {
        self.attributes.tag.zip(self.attributes.versions.as_ref())
    }

    /// For a tagged field: whether `None` is encoded by omitting it, without an encoding for null.
    fn is_omitted_if_none(&self) -> bool {
        self.is_option && self.attributes.nullable.is_none()
    }
}

/// An expression that tests whether `version` is one of `versions`.
fn contains(versions: &RangeInclusive<i16>, version: &TokenStream) -> TokenStream {
    let (from, to) = (versions.start(), versions.end());
    match (*from, *to) {
        (0, i16::MAX) => quote! { true },
        (0, _) => quote! { #version <= #to },
        (_, i16::MAX) => quote! { #version >= #from },
        _ => quote! { (#from..=#to).contains(&#version) },
    }
}

/// The body of `Default::default`.
fn default(fields: &[DescribedField<'_>]) -> TokenStream {
    let names = fields.iter().map(|field| field.name);
    let defaults = fields.iter().map(DescribedField::default);
    quote! { Self { #(#names: #defaults,)* } }
}

/// The method `Field::throttle_time_ms`, if the struct has that field.
fn throttle_time(fields: &[DescribedField<'_>]) -> Option<TokenStream> {
    let has_field = fields.iter().any(|field| field.name == "throttle_time_ms");
    has_field.then(|| {
        quote! {
            fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                Some(&mut self.throttle_time_ms)
            }
        }
    })
}

/// The method `Field::encode`.
fn encode(fields: &[DescribedField<'_>], adapted: bool) -> TokenStream {
    let out_version = quote! { version };
    let in_place = fields.iter().filter_map(|field| {
        let name = field.name;
        let there = contains(field.in_place()?, &out_version);
        let write = match &field.attributes.nullable {
            Some(nullable) if field.is_option => {
                let nullable = contains(nullable, &out_version);
                quote! { crate::kafka::encode_option(&this.#name, #nullable, out) }
            }
            _ => quote! { crate::kafka::Field::encode(&this.#name, out) },
        };
        Some(quote! { if #there { #write; } })
    });
    let mut tagged: Vec<_> = fields
        .iter()
        .filter_map(|field| Some((field, field.tagged()?)))
        .collect();
    tagged.sort_by_key(|(_, (tag, _))| *tag);
    let conditions: Vec<_> = tagged
        .iter()
        .map(|(field, (_, versions))| {
            let name = field.name;
            let there = contains(versions, &out_version);
            let default = field.default();
            let differs = match field.is_option && field.attributes.default.is_none() {
                true => quote! { this.#name.is_some() },
                false => quote! { !crate::kafka::is_same(&this.#name, &#default) },
            };
            quote! { (#there && #differs) }
        })
        .collect();
    let writes = tagged
        .iter()
        .zip(&conditions)
        .map(|((field, (tag, _)), condition)| {
            let name = field.name;
            let write = match field.is_omitted_if_none() {
                true => quote! {
                    if let Some(value) = &this.#name {
                        crate::kafka::Field::encode(value, out);
                    }
                },
                false => quote! { crate::kafka::Field::encode(&this.#name, out) },
            };
            quote! { if #condition { out.tagged(#tag, |out| { #write; }); } }
        });
    let this = match adapted {
        true => quote! {
            let mut this = self.clone();
            crate::kafka::Adapt::downgrade(&mut this, version);
        },
        false => quote! { let this = self; },
    };
    quote! {
        #[inline]
        #[allow(unused_variables)]
        fn encode(&self, out: &mut crate::kafka::Encoder) {
            let version = out.version();
            #this
            #(#in_place)*
            if out.is_flexible() {
                out.tagged_count(0 #(+ u32::from #conditions)*);
                #(#writes)*
            }
        }
    }
}

/// The method `Field::decode`.
fn decode(fields: &[DescribedField<'_>], adapted: bool) -> TokenStream {
    let version = quote! { version };
    let values = fields.iter().map(|field| {
        let name = field.name;
        let text = name.to_string();
        let default = field.default();
        let Some(versions) = field.in_place() else {
            return quote! { #name: #default };
        };
        let there = contains(versions, &version);
        let read = match &field.attributes.nullable {
            Some(nullable) if field.is_option => {
                let nullable = contains(nullable, &version);
                quote! { crate::kafka::decode_option(input, #nullable) }
            }
            _ => quote! { crate::kafka::Field::decode(input) },
        };
        quote! {
            #name: if #there { #read.map_err(|error| error.inside(#text))? } else { #default }
        }
    });
    let tags = fields.iter().filter_map(|field| {
        let name = field.name;
        let text = name.to_string();
        let (tag, versions) = field.tagged()?;
        let there = contains(versions, &version);
        let read = quote! {
            crate::kafka::Field::decode(input).map_err(|error| error.inside(#text))?
        };
        let read = match field.is_omitted_if_none() {
            true => quote! { Some(#read) },
            false => read,
        };
        Some(quote! {
            #tag if #there => {
                this.#name = #read;
                Ok(crate::kafka::Tag::Known)
            }
        })
    });
    let adapt = adapted.then(|| {
        quote! { crate::kafka::Adapt::upgrade(&mut this, version); }
    });
    quote! {
        #[inline]
        #[allow(unused_mut, unused_variables)]
        fn decode(
            input: &mut crate::kafka::Decoder<'_>,
        ) -> ::core::result::Result<Self, crate::kafka::DecodeError> {
            let version = input.version();
            let mut this = Self { #(#values,)* };
            input.tagged_fields(&mut |tag, input| match tag {
                #(#tags)*
                _ => Ok(crate::kafka::Tag::Unknown),
            })?;
            #adapt
            Ok(this)
        }
    }
}
