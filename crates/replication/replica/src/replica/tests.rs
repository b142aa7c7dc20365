//! Tests that involve several parts.

mod adopting;
mod checkpoint_on_demand;
mod configuration;
mod converted_state;
mod execution;
mod invariants;
mod later_members;
mod offline;
mod orders;
mod outvoted;
mod postponed_requests;
mod program;
mod replay;
mod restart;
mod result_comparison;
mod rollback_detection;
