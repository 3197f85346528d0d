// Package projecttest deploys Compose projects on real nodes, and checks them from inside their containers.
//
// A project is a folder. What its containers must get is taken from the real `docker compose config`,
// and never from Skep's reader. Every image is a stand-in, so no registry is needed and none of a
// project's programs runs: see package standin. make test-projects and make compare use it.
package projecttest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"skep/store/needs"
)

// laptop is the path at which the client sees the project and its home folder. The client runs in a mount namespace
// of its own, so the nodes do not have those files, just as if the user deployed from a laptop.
const laptop = "/mnt"

// Project is a copy of a project's folder.
type Project struct {
	Name string
	config
	// root has the copy and the home folder, and is what the client has at [laptop].
	root string
	// options are those that the project's instructions give to docker compose.
	options []string
	// files replaces COMPOSE_FILE, unless it is empty.
	files []string
}

// Load copies each folder within dir as a project. The file compose.args in one has options
// for docker compose, such as -f or --profile.
func Load(tb testing.TB, dir string) (all []*Project) {
	tb.Helper()
	if os.Getenv("SKEP_COMPOSE") == "" {
		needs.Extra(tb, "needs Docker Compose: run make test-projects, or set SKEP_COMPOSE=$(packaging/scripts/compose)")
	}
	needs.Root(tb)
	entries, err := os.ReadDir(dir)
	if err != nil {
		tb.Fatal(err)
	}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		p := &Project{Name: e.Name(), root: tb.TempDir()}
		if err := p.load(tb.Context(), filepath.Join(dir, p.Name)); err != nil {
			tb.Fatalf("%s: %v", p.Name, err)
		}
		all = append(all, p)
	}
	if len(all) == 0 {
		tb.Fatalf("%s has no folder: give the folder that has one for each project", dir)
	}
	return all
}

func (p *Project) dir() string { return filepath.Join(p.root, p.Name) }

func (p *Project) load(ctx context.Context, from string) error {
	if out, err := exec.CommandContext(ctx, "cp", "-a", from, p.dir()).CombinedOutput(); err != nil {
		return fmt.Errorf("copy: %w: %s", err, out)
	}
	options, _ := os.ReadFile(filepath.Join(p.dir(), "compose.args")) // most have none
	p.options = strings.Fields(string(options))
	if err := errors.Join(os.Mkdir(filepath.Join(p.root, ".home"), 0o755), p.unpin()); err != nil {
		return err
	}
	if err := p.resolve(ctx); err != nil {
		return err
	}
	return p.replaceDockerfiles()
}

// unpin removes the digests from the names of images, because no stand-in can have them.
func (p *Project) unpin() error {
	digest := regexp.MustCompile(`@sha256:[0-9a-f]{64}`)
	return filepath.WalkDir(p.dir(), func(path string, d fs.DirEntry, err error) error {
		if ext := filepath.Ext(path); err != nil || !d.Type().IsRegular() || ext != ".yml" && ext != ".yaml" {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil || !digest.Match(text) {
			return err
		}
		return os.WriteFile(path, digest.ReplaceAll(text, nil), 0)
	})
}

// replaceDockerfiles makes each build start from the stand-in, unless it does so already.
func (p *Project) replaceDockerfiles() error {
	stages := map[string][]string{}
	for name, s := range p.Services {
		if s.Build == nil {
			continue
		}
		file := s.Build.Dockerfile
		if !filepath.IsAbs(file) {
			file = filepath.Join(s.Build.Context, file)
		}
		if file = p.local(file); file == "" || s.Build.Dockerfile == "" {
			return fmt.Errorf("service %s is not built from a Dockerfile in the project's folder, so it can have no stand-in", name)
		}
		if text, _ := os.ReadFile(file); !bytes.HasPrefix(text, []byte("FROM "+baseImage)) {
			stage := fmt.Sprintf("FROM %s AS %s\nCOPY . /context\n", baseImage, cmp.Or(s.Build.Target, "standin-stage"))
			stages[file] = append(stages[file], stage)
		}
	}
	for file, list := range stages {
		if err := os.WriteFile(file, []byte(strings.Join(slices.Compact(slices.Sorted(slices.Values(list))), "")), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// local translates a path that the client sees into the path of the same file in the test's process. It returns ""
// for a path outside the project and the home folder.
func (p *Project) local(path string) string {
	if rest, ok := strings.CutPrefix(path, laptop+"/"); ok {
		return filepath.Join(p.root, rest)
	}
	return ""
}

// onLaptop returns a command that is typed in the project's folder, on a machine without a network.
func (p *Project) onLaptop(ctx context.Context, program string, args ...string) *exec.Cmd {
	const script = `mount --bind "$1" ` + laptop + ` && cd "$2" && shift 2 && exec "$@"`
	line := []string{"--mount", "--net", "sh", "-c", script, "sh", p.root, filepath.Join(laptop, p.Name), program}
	cmd := exec.CommandContext(ctx, "unshare", append(line, args...)...)
	cmd.Env = p.environment(laptop)
	return cmd
}

func (p *Project) environment(root string) []string {
	env := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + filepath.Join(root, ".home")}
	if len(p.files) > 0 {
		env = append(env, "COMPOSE_FILE="+strings.Join(p.files, ":"))
	}
	return env
}

func (p *Project) composeConfig(ctx context.Context, args ...string) ([]byte, error) {
	cmd := p.onLaptop(ctx, os.Getenv("SKEP_COMPOSE"), slices.Concat(p.options, []string{"config"}, args)...)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("docker compose config: %w: %s", err, &errs)
	}
	return out, nil
}

// resolve reads the project's configuration, as docker compose config prints it.
func (p *Project) resolve(ctx context.Context) error {
	out, err := p.composeConfig(ctx, "--format", "json")
	if err != nil {
		return err
	}
	p.config = config{}
	// It prints a Compose file, in which each $ is doubled.
	return json.Unmarshal(bytes.ReplaceAll(out, []byte("$$"), []byte("$")), &p.config)
}

// changed is the variable that [Project.change] adds.
const changed = "STANDIN_CHANGED=yes"

// change edits the project so that the next deployment must replace every container. It adds a Compose file that
// gives each service one more variable, and appends a line to each file that is mounted with :ro.
func (p *Project) change(ctx context.Context) error {
	const file = "standin-change.yaml"
	text, edited := "services:\n", map[string]bool{}
	for _, name := range p.names() {
		text += fmt.Sprintf("  %s: {environment: [%s]}\n", name, changed)
		for _, m := range p.Services[name].Volumes {
			if info, err := os.Stat(p.local(m.Source)); err == nil && info.Mode().IsRegular() && m.ReadOnly {
				edited[p.local(m.Source)] = true
			}
		}
	}
	for path := range edited {
		old, err := os.ReadFile(path)
		if err = cmp.Or(err, os.WriteFile(path, append(old, '\n'), 0)); err != nil {
			return err
		}
	}
	if slices.Contains(p.options, "-f") {
		p.options = append(p.options, "-f", file)
	} else {
		files, err := p.defaultFiles(ctx)
		if err != nil {
			return err
		}
		p.files = append(files, file)
	}
	if err := os.WriteFile(filepath.Join(p.dir(), file), []byte(text), 0o644); err != nil {
		return err
	}
	return p.resolve(ctx)
}

// defaultFiles returns the files that Compose reads without -f.
func (p *Project) defaultFiles(ctx context.Context) (files []string, _ error) {
	variables, err := p.composeConfig(ctx, "--environment")
	if set := regexp.MustCompile(`(?m)^COMPOSE_FILE=(.+)`).FindSubmatch(variables); set != nil {
		return strings.Split(string(set[1]), ":"), nil
	}
	for _, pattern := range []string{"*compose.y*ml", "*compose.override.y*ml"} {
		found, _ := fs.Glob(os.DirFS(p.dir()), pattern)
		files = append(files, found[:min(1, len(found))]...)
	}
	return files, err
}

func (p *Project) names() []string { return slices.Sorted(maps.Keys(p.Services)) }
