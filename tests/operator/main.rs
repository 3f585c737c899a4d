//! Tests the objects that the operator renders, its CRDs, and the start of its binary. `tests/mock_api` has its passes.

mod all_kinds;
mod change_classes;
mod controller_imports;
mod crds;
mod golden;
mod manifests;
mod startup;
