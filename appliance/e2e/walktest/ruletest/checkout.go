package ruletest

import (
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/template"

	"skep/appliance/e2e/walktest/model"
)

//go:embed shop
var shop embed.FS

// checkout is a commit of the project, as files. The exported names are for the templates in the folder shop.
type checkout struct {
	model.Files
	// Shared is the directory that tasks have at /walk.
	Shared string
	// Folders adds the service blog.
	Folders bool
	// Fuse names a file in Shared. Once that exists, web crashes.
	Fuse string
	// bare leaves out the folder that git ignores.
	bare bool
}

func (checkout) Registry() string { return Registry }

func (c checkout) ImageOfCI() string { return fmt.Sprintf("%s/app:%d", Registry, c.Version) }

func (c checkout) write(dir string) error {
	version := strconv.Itoa(c.Version)
	files := map[string]string{
		"app/Dockerfile": fmt.Sprintf("FROM busybox\nENV VERSION=%d BAD=%t\n", c.Version, c.Bad),
		"key":            version,
		"password":       "0",
		"theme/layout":   version,
		"theme/style":    version,
		".gitignore":     "/dist\n",
	}
	if !c.bare {
		files["dist/bundle"] = "built"
	}
	templates, err := template.New("").Delims("<%", "%>").ParseFS(shop, "shop/*ml")
	if err != nil {
		return err
	}
	for _, t := range templates.Templates() {
		var text strings.Builder
		err = errors.Join(err, t.Execute(&text, c))
		files[t.Name()] = text.String()
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	}
	return err
}

// writePrograms puts the scripts of the tasks into dir.
func writePrograms(dir string) error {
	for _, name := range []string{"task.sh", "blog.sh"} {
		text, err := shop.ReadFile("shop/" + name)
		if err != nil {
			return err
		}
		if err = os.WriteFile(filepath.Join(dir, name), text, 0o755); err != nil {
			return err
		}
	}
	return nil
}
