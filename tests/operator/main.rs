//! What the operator renders, its CRDs, and how its binary starts. `tests/mock_api` has its passes.

mod change_classes;
mod controller_imports;
mod crds;
mod golden;
mod manifests;
mod startup;
