//! Values that the administrator signs for one service.

/// Defines a struct with these fields and a `signature`, and its `sign` and `verify`. The signature covers
/// the tag, the id of the service and all fields in their order. So no signature counts for another type or
/// service, and no field is left out.
#[macro_export]
macro_rules! signed {
    (
        tag = $tag:literal;
        $(#[$meta:meta])*
        pub struct $name:ident { $($(#[$field_meta:meta])* pub $field:ident: $type:ty,)+ }
    ) => {
        #[derive(Clone, PartialEq, Eq, Debug, borsh::BorshSerialize, borsh::BorshDeserialize)]
        #[derive(serde::Serialize, serde::Deserialize)]
        $(#[$meta])*
        pub struct $name {
            $($(#[$field_meta])* pub $field: $type,)+
            pub signature: smr_crypto::Signature,
        }

        impl $name {
            pub fn sign(signer: &smr_crypto::IdentityKey, service: smr_wire::ServiceId, $($field: $type),+) -> $name {
                let unsigned = $name { $($field,)+ signature: smr_crypto::Signature([0; 64]) };
                $name { signature: signer.sign(&unsigned.digest(service)), ..unsigned }
            }

            /// Whether `signer` signed this value for the service.
            pub fn verify(&self, service: smr_wire::ServiceId, signer: &smr_crypto::PublicKey) -> bool {
                signer.verify(&self.digest(service), &self.signature)
            }

            /// The signed digest.
            pub fn digest(&self, service: smr_wire::ServiceId) -> smr_crypto::Digest {
                smr_crypto::Digest::of_value($tag, &(service, $(&self.$field),+))
            }
        }
    };
}
