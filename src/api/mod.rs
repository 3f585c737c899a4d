//! The operator's custom resource types (API group `holdfast.dev`), with one module for each API version.
//!
//! Changes within a version are additive.

pub mod v1alpha1;
pub mod v1beta1;
