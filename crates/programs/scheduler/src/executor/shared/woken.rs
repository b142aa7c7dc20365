//! The schedulers whose tasks this thread has woken, and will poll itself.

use std::cell::{Cell, RefCell};
use std::ptr;
use std::sync::Arc;

use super::Shared;

thread_local! {
    /// Inside [`crate::poll_woken`]: the schedulers of the woken tasks.
    pub(crate) static WOKEN: RefCell<Option<Vec<Arc<Shared>>>> = const { RefCell::new(None) };
    /// The one whose tasks this thread wakes or polls. It is only compared.
    pub(crate) static HELPED: Cell<*const Shared> = const { Cell::new(ptr::null()) };
}

pub(super) fn note_woken(shared: &Arc<Shared>) {
    WOKEN.with_borrow_mut(|woken| {
        if let Some(woken) = woken.as_mut().filter(|_| !helps(shared)) {
            HELPED.set(Arc::as_ptr(shared));
            woken.push(Arc::clone(shared));
        }
    });
}

/// Whether this thread will look for ready tasks of `shared`, so that no worker has to.
#[inline]
pub(super) fn helps(shared: &Shared) -> bool {
    ptr::eq(HELPED.get(), shared)
}
