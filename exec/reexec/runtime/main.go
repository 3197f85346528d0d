// Command runtime is the program of shims, creators and containers' inits. It has the entry points of
// the node's binary and nothing else.
package main

import (
	"fmt"
	"os"

	"skep/exec/reexec"
)

func main() {
	code, taken := reexec.Main()
	if !taken {
		fmt.Fprintln(os.Stderr, "this is an internal helper of Skep and cannot be run directly")
		code = 2
	}
	os.Exit(code)
}
