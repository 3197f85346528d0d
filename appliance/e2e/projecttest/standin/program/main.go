// Program is the only executable in the images with which package projecttest replaces the real images of Compose
// projects. It reports to the test what it finds in its container: see package standin.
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
