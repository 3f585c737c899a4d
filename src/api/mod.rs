//! The kinds of the API group `holdfast.dev`, one module for each version. Changes within a version are additive.

pub mod v1alpha1;
pub mod v1beta1;
