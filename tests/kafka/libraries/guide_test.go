package main

// The example in docs/guides/testing.md needs it, so `go mod tidy` must keep it.
import _ "github.com/stretchr/testify/require"
