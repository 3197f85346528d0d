package walktest

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"text/template"
)

//go:embed project
var projectFiles embed.FS

// checkout is one version of the Compose project that the test edits and deploys. Each part of the project has a
// counter of its edits, which is written into its files and shown on its web pages, so a page tells which version
// serves it. The exported names are for the template project/compose.yaml.
type checkout struct {
	// Reports is the directory with the pipe to which tasks report.
	Reports string

	// These count edits: code of the application, config of a folder that is mounted with :ro, public of one
	// without :ro, logo of one that a task writes to, and greeting and engine of two variables in .env.
	code, config, public, logo, greeting, engine int
	// Option counts the edits of an option of the database's volume. Backups turns its backups on.
	Option  int
	Backups bool
	// MetricsOff turns a listener off, and leaves its port published.
	MetricsOff bool
	// StartFirst asks for an order of updates that would give the database two writers.
	StartFirst bool

	names
	// fault is how the service faulty is broken. Both are empty in a good checkout.
	fault, faulty string
}

// names are what the operator renames.
type names struct{ FeedService, ConfigFolder, PublicFolder, DataVolume string }

// fitsNoNode is the fault that the walk puts into the Compose file. The project's scripts know the others.
const fitsNoNode = "constraint"

// FaultOf returns the fault that a service's program is to have.
func (c checkout) FaultOf(service string) string {
	if c.faulty != service || c.fault == fitsNoNode {
		return ""
	}
	return c.fault
}

// Constraints returns the placement constraints of a service, as YAML.
func (c checkout) Constraints(service string) string {
	if c.faulty == service && c.fault == fitsNoNode {
		return "[node.labels.disk==none]"
	}
	return "[]"
}

// write saves the checkout in dir. Folders that were renamed stay, as they do when a task has a file in them.
func (c checkout) write(dir string) error {
	files := map[string]string{
		".env":                         fmt.Sprintf("GREETING=%d\nENGINE=%d\n", c.greeting, c.engine),
		"app/code.txt":                 fmt.Sprintln(c.code),
		c.ConfigFolder + "/config.txt": fmt.Sprintln(c.config),
		c.PublicFolder + "/public.txt": fmt.Sprintln(c.public),
		"uploads/logo.txt":             fmt.Sprintln(c.logo),
	}
	err := fs.WalkDir(projectFiles, "project", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := c.render(path)
		files[path[len("project/"):]] = text
		return err
	})
	for name, text := range files {
		err = errors.Join(err, writeIfChanged(filepath.Join(dir, name), text))
	}
	return err
}

func (c checkout) render(path string) (string, error) {
	t, err := template.ParseFS(projectFiles, path)
	if err != nil {
		return "", err
	}
	var text bytes.Buffer
	err = t.Execute(&text, c)
	return text.String(), err
}

// writeIfChanged leaves the times of other files alone, as git does.
func writeIfChanged(path, text string) error {
	if old, err := os.ReadFile(path); err == nil && string(old) == text {
		return nil
	}
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755))
}

// page returns what a site shows once the checkout has arrived.
func (c checkout) page(site string) page {
	p := page{"service": site, "code": strconv.Itoa(c.code), "env": strconv.Itoa(c.greeting)}
	if site != "feed" {
		p["config"] = strconv.Itoa(c.config)
	}
	if site == "feed" {
		p["logo"] = strconv.Itoa(c.logo) // the upload beside it stops no edit
	}
	if site == "web" {
		p["public"] = strconv.Itoa(c.public)
	}
	return p
}

// folder is a folder of the project. The page of site shows the version in its file.
type folder struct {
	name, site, service, target, file string
	version                           int
}

func (c checkout) folders() []folder {
	return []folder{
		{name: "uploads", site: "feed", service: c.FeedService, target: "/uploads", file: "logo", version: c.logo},
		{name: c.ConfigFolder, site: "web", service: "web", target: "/config", file: "config", version: c.config},
		{name: c.PublicFolder, site: "web", service: "web", target: "/public", file: "public", version: c.public},
	}
}

// ofDatabase returns the parts of the checkout that the service db is made from.
func (c checkout) ofDatabase() checkout {
	return checkout{engine: c.engine, Option: c.Option, Backups: c.Backups, StartFirst: c.StartFirst, names: names{DataVolume: c.DataVolume}}
}

// ofMigration returns the parts that the service migrate is made from, and the volume that it works on.
func (c checkout) ofMigration() checkout {
	return checkout{code: c.code, fault: c.FaultOf("migrate"), names: names{DataVolume: c.DataVolume}}
}
