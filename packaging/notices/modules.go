package main

import (
	"bytes"
	"cmp"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

// adoptBuildSettings makes the go command select the packages that a binary was built of.
func adoptBuildSettings(binary string) error {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return err
	}
	set := map[string]string{}
	for _, s := range info.Settings {
		set[s.Key] = s.Value
	}
	return errors.Join(os.Setenv("GOOS", set["GOOS"]), os.Setenv("GOARCH", set["GOARCH"]),
		os.Setenv("CGO_ENABLED", set["CGO_ENABLED"]), os.Setenv("GOFLAGS", "-buildvcs=false -tags="+set["-tags"]))
}

// addModules records the licences of Skep, of Go and of each module in the bill.
func addModules(bom *cdx.BOM, notices *bytes.Buffer) error {
	sources, err := linkedSources()
	if err != nil {
		return err
	}
	own := source{root: ".", folders: map[string]bool{".": true}}
	errs := []error{addModule(bom.Metadata.Component, notices, own)}
	for i := range *bom.Components {
		c := &(*bom.Components)[i]
		if strings.HasPrefix(c.Name, "./") { // a folder of Skep that stands in for a module
			c.Licenses = bom.Metadata.Component.Licenses
			continue
		}
		s, found := sources[c.Name+"@"+c.Version]
		if !found {
			return fmt.Errorf("it has %s %s, and the source does not: build it again", c.Name, c.Version)
		}
		errs = append(errs, addModule(c, notices, s))
	}
	return errors.Join(errs...)
}

func addModule(c *cdx.Component, notices *bytes.Buffer, s source) error {
	texts, err := s.texts()
	if err != nil {
		return err
	}
	licence, err := identify(texts)
	if err != nil {
		return fmt.Errorf("%s: %w", s.root, err)
	}
	record(c, notices, licence, texts)
	return nil
}

// source is where a module's licences may lie. Code that it took from elsewhere often has its own.
type source struct {
	root    string
	folders map[string]bool // of the linked packages, and those above them
}

type module struct {
	Path, Version, Dir string
	Replace            *module
}

// linkedSources returns the sources by PATH@VERSION.
func linkedSources() (map[string]source, error) {
	listed, err := output("go", "list", "-deps", "-json=Dir,Standard,Module", ".")
	if err != nil {
		return nil, err
	}
	goRoot, err := output("go", "env", "GOROOT")
	if err != nil {
		return nil, err
	}
	sources := map[string]source{}
	for d := json.NewDecoder(strings.NewReader(listed)); d.More(); {
		var p struct {
			Dir      string
			Standard bool
			Module   *module
		}
		if err := d.Decode(&p); err != nil {
			return nil, err
		}
		if strings.Contains(p.Dir, "/crypto/internal/boring") {
			continue // its licence is that of BoringSSL, which only GOEXPERIMENT=boringcrypto links
		}
		m := &module{Path: "std", Version: runtime.Version(), Dir: goRoot}
		if !p.Standard {
			m = cmp.Or(p.Module.Replace, p.Module)
		}
		key := m.Path + "@" + m.Version
		if _, seen := sources[key]; !seen {
			sources[key] = source{root: m.Dir, folders: map[string]bool{".": true}}
		}
		folder, err := filepath.Rel(m.Dir, p.Dir)
		if err != nil {
			return nil, err
		}
		for ; folder != "."; folder = filepath.Dir(folder) {
			sources[key].folders[folder] = true
		}
	}
	return sources, nil
}

func (s source) texts() ([]text, error) {
	var texts []text
	for folder := range s.folders {
		entries, err := os.ReadDir(filepath.Join(s.root, folder))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.IsDir() || !isLegalText(e.Name()) {
				continue
			}
			name := filepath.Join(folder, e.Name())
			content, err := os.ReadFile(filepath.Join(s.root, name))
			if err != nil {
				return nil, err
			}
			texts = append(texts, text{name, content})
		}
	}
	return texts, nil
}

func output(program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", cmd, err)
	}
	return strings.TrimSpace(string(out)), nil
}
