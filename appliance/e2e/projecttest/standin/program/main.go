// Program is the one program of a stand-in image: see package standin.
package main

import (
	"fmt"
	"os"

	"skep/appliance/e2e/projecttest/standin"
)

func main() {
	if err := standin.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
