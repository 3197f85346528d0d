package main

import (
	"bytes"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// addLibraries records the C libraries that are linked statically, of which a binary keeps no list.
func addLibraries(bom *cdx.BOM, notices *bytes.Buffer) error {
	for _, l := range []struct{ archive, licence, commonText string }{
		{"libc.a", "LGPL-2.1-or-later", "LGPL-2.1"},
		{"libgcc.a", "GPL-3.0-or-later WITH GCC-exception-3.1", "GPL-3"},
		{"libseccomp.a", "LGPL-2.1-only", "LGPL-2.1"},
	} {
		c, err := packageOf(l.archive)
		if err != nil {
			return fmt.Errorf("find the package of %s: %w", l.archive, err)
		}
		var texts []text
		for _, name := range []string{"/usr/share/doc/" + c.Name + "/copyright", "/usr/share/common-licenses/" + l.commonText} {
			content, err := os.ReadFile(name)
			if err != nil {
				return err
			}
			texts = append(texts, text{name, content})
		}
		record(c, notices, l.licence, texts)
		*bom.Components = append(*bom.Components, *c)
	}
	return nil
}

// packageOf returns the installed package that the linker takes an archive from.
func packageOf(archive string) (*cdx.Component, error) {
	machine := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[os.Getenv("GOARCH")]
	path, err := output(machine+"-linux-gnu-gcc", "-print-file-name="+archive)
	if err != nil {
		return nil, err
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return nil, err
	}
	found, err := output("dpkg-query", "--search", path)
	if err != nil {
		return nil, err
	}
	nameAndArch, _, _ := strings.Cut(found, ": ")
	version, err := output("dpkg-query", "--show", "--showformat=${Version}", nameAndArch)
	if err != nil {
		return nil, err
	}
	distribution, err := output("sh", "-c", `. /etc/os-release && echo "$ID"`)
	if err != nil {
		return nil, err
	}
	name, _, _ := strings.Cut(nameAndArch, ":")
	purl := fmt.Sprintf("pkg:deb/%s/%s@%s", distribution, name, url.QueryEscape(version))
	return &cdx.Component{BOMRef: purl, Type: cdx.ComponentTypeLibrary, Name: name, Version: version, PackageURL: purl}, nil
}
