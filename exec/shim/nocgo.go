//go:build !cgo

package shim

// A build without cgo ends with this error.
const _ int = "Skep needs cgo to start containers: install gcc, and do not set CGO_ENABLED=0"
