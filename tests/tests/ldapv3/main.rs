//! Controls, extended operations and SASL, with real processes.

mod access;
mod accounts;
mod capabilities;
mod fuzz;
mod limits;
mod logins;
mod reads;
mod sorting;
mod support;
mod transactions;
mod writes;
