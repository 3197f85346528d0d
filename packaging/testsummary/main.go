// Command testsummary reads the output of `go test -json`. It prints a line for each package and
// the output of each failure. Then it says how many tests passed, why the others were skipped, and
// which make target runs those. It exits with status 1 if anything failed, or if there was no test.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	omitted := flag.String("omitted", "", "a `file` that lists the packages which were left out of the run")
	flag.Parse()
	r, err := read(os.Stdin, os.Stdout)
	// A run without any test must not pass because of these.
	ranNothing := !r.ok() && len(r.failed) == 0
	if err == nil && *omitted != "" && !ranNothing {
		err = r.countOmitted(os.DirFS("."), *omitted)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "testsummary:", err)
		os.Exit(1)
	}
	r.summarise(os.Stdout)
	if !r.ok() {
		os.Exit(1)
	}
}
