//! A replica that has lost records must not win.
