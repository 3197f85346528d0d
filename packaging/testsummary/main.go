// Command testsummary reads the output of `go test -json`. It prints a line for each package and
// the output of each failure. Then it says how many tests passed, why the others were skipped, and
// which make target runs those. It exits with status 1 if anything failed, or if there was no test.
package main

import (
	"fmt"
	"os"
)

func main() {
	r, err := read(os.Stdin, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "testsummary:", err)
		os.Exit(1)
	}
	r.summarise(os.Stdout)
	if !r.ok() {
		os.Exit(1)
	}
}
