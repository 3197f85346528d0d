// Notices writes two files next to each binary that it is given: BINARY.notices.txt with the licences
// of everything that is linked into it, and BINARY.cdx.json, its bill of materials in CycloneDX's format.
// It fails for a licence that is unknown or not accepted.
//
// It runs at the top of the tree that the binaries were built from, and reads only local files.
// VERSION is the binaries' version.
package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	cdx "github.com/CycloneDX/cyclonedx-go"
	"github.com/CycloneDX/cyclonedx-gomod/pkg/generate/bin"
	"github.com/rs/zerolog"
)

const preface = `The licences of Skep and of all that is linked into it

The source of each Go module is at proxy.golang.org, that of Go (std) at go.dev/dl, and that of
each C library in the archive of its distribution, such as snapshot.debian.org. To link Skep with
another version of a library, run "make build" in Skep's source.
`

func main() {
	for _, binary := range os.Args[1:] {
		if err := describe(binary); err != nil {
			fmt.Fprintf(os.Stderr, "notices: %s: %v\n", binary, err)
			os.Exit(1)
		}
	}
}

// describe writes the two files of a binary.
func describe(binary string) error {
	// The generator takes the platform from the environment, as go list does.
	if err := adoptBuildSettings(binary); err != nil {
		return err
	}
	// Its own search for licences stays off: it takes some for others, and skips many modules if one is a folder.
	generator, err := bin.NewGenerator(binary, bin.WithLogger(zerolog.Nop()), bin.WithIncludeStdlib(true),
		bin.WithVersionOverride(cmp.Or(os.Getenv("VERSION"), "dev")))
	if err != nil {
		return err
	}
	bom, err := generator.Generate()
	if err != nil {
		return err
	}
	notices := bytes.NewBufferString(preface)
	if err := addModules(bom, notices); err != nil {
		return err
	}
	if os.Getenv("CGO_ENABLED") == "1" {
		if err := addLibraries(bom, notices); err != nil {
			return err
		}
	}
	var encoded bytes.Buffer
	if err := cdx.NewBOMEncoder(&encoded, cdx.BOMFileFormatJSON).SetPretty(true).Encode(bom); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(binary+".notices.txt", notices.Bytes(), 0o644), os.WriteFile(binary+".cdx.json", encoded.Bytes(), 0o644))
}

// record gives a component its licences, and adds their texts to the notices.
func record(c *cdx.Component, notices *bytes.Buffer, licence string, texts []text) {
	c.Licenses = &cdx.Licenses{{Expression: licence}}
	fmt.Fprintf(notices, "\n%s\n%s %s: %s\n", strings.Repeat("=", 80), c.Name, c.Version, licence)
	slices.SortFunc(texts, func(a, b text) int { return cmp.Compare(a.name, b.name) })
	for _, t := range texts {
		fmt.Fprintf(notices, "\n--- %s\n\n%s\n", t.name, t.content)
	}
}
