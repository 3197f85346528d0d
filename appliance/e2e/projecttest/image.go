package projecttest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/moby/moby/client"

	"skep/appliance/e2e/projecttest/standin"
)

// The tests deploy real Compose projects without a registry. Each image that a project names is therefore replaced by
// a stand-in: an image of that name with one small program (package standin), which is linked at every path that a
// service would execute. This file builds those images, and loads them into the engines.

const (
	// baseImage is the name of the stand-in for Dockerfiles.
	baseImage       = "standin"
	imageEntrypoint = "/standin"
	imageCommand    = "default"
	// namedID is the number of every user and group that a project names, except root.
	namedID = 1234
)

// Program builds the program of the stand-in images.
func Program(tb testing.TB) []byte {
	tb.Helper()
	file := filepath.Join(tb.TempDir(), "standin")
	cmd := exec.CommandContext(tb.Context(), "go", "build", "-ldflags", "-s -w", "-o", file, "skep/appliance/e2e/projecttest/standin/program")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("build the stand-in: %v\n%s", err, out)
	}
	program, err := os.ReadFile(file)
	if err != nil {
		tb.Fatal(err)
	}
	return program
}

// LoadImages gives each engine a stand-in for each image that the projects would pull.
func LoadImages(tb testing.TB, program []byte, projects []*Project, engines ...*client.Client) {
	tb.Helper()
	var services []*service
	for _, p := range projects {
		services = slices.AppendSeq(services, maps.Values(p.Services))
	}
	archive, err := imageArchive(program, services)
	if err != nil {
		tb.Fatal(err)
	}
	for _, engine := range engines {
		progress, err := engine.ImageLoad(tb.Context(), bytes.NewReader(archive))
		if err != nil {
			tb.Fatal(err)
		}
		text, err := io.ReadAll(progress)
		if _ = progress.Close(); err != nil || bytes.Contains(text, []byte(`"error`)) {
			tb.Fatalf("load the stand-in: %v\n%s", err, text)
		}
	}
}

// imageArchive returns an archive for "docker load". All its images share one layer, and differ only in their name
// and in the ports that the stand-in listens at.
func imageArchive(program []byte, services []*service) ([]byte, error) {
	files := imageFiles(program, services)
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil })
	if err != nil {
		return nil, err
	}
	ports := map[name.Tag][]string{}
	for _, s := range append(services, &service{Image: baseImage}) {
		image := s.Image
		if s.Build != nil {
			image = baseImage
		}
		tag, tagErr := name.NewTag(image)
		if tagErr != nil {
			return nil, tagErr
		}
		list := ports[tag]
		for _, p := range s.Ports {
			list = append(list, strconv.Itoa(p.Target))
		}
		ports[tag] = list
	}
	names := map[name.Tag]v1.Image{}
	for tag, list := range ports {
		if names[tag], err = imageOf(layer, list); err != nil {
			return nil, err
		}
	}
	var archive bytes.Buffer
	err = tarball.MultiWrite(names, &archive)
	return archive.Bytes(), err
}

func imageOf(layer v1.Layer, ports []string) (v1.Image, error) {
	env := []string{"PATH=/bin", standin.Ports + "=" + strings.Join(slices.Sorted(slices.Values(ports)), " ")}
	img, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: "amd64", RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{Entrypoint: []string{imageEntrypoint}, Cmd: []string{imageCommand}, Env: env},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(img, layer)
}

// imageFiles returns a layer with the programs, the users and the folders that the services expect.
func imageFiles(program []byte, services []*service) []byte {
	var layer bytes.Buffer
	w, seen := tar.NewWriter(&layer), map[string]bool{"/": true}
	// add writes an entry once, after its parent directories.
	var add func(h tar.Header, data []byte)
	add = func(h tar.Header, data []byte) {
		if h.Name = path.Clean(h.Name); seen[h.Name] {
			return
		}
		seen[h.Name] = true
		add(tar.Header{Typeflag: tar.TypeDir, Name: path.Dir(h.Name), Mode: 0o755}, nil)
		h.Name, h.Size = h.Name[1:], int64(len(data))
		// Writes to memory do not fail.
		_ = w.WriteHeader(&h)
		_, _ = w.Write(data)
	}
	add(tar.Header{Name: imageEntrypoint, Mode: 0o755}, program)
	programs := []string{standin.Relay, "/bin/sh", "/bin/bash", "/usr/bin/env"}
	users, groups := "root:x:0:0::/root:/bin/sh\n", "root:x:0:\n"
	for _, s := range services {
		programs = append(programs, s.programs()...)
		user, group, _ := strings.Cut(s.User, ":")
		if idOf(user) == namedID {
			users += fmt.Sprintf("%s:x:%d:%[2]d::/home:/bin/sh\n", user, namedID)
		}
		if idOf(group) == namedID {
			groups += fmt.Sprintf("%s:x:%d:\n", group, namedID)
		}
		for _, m := range s.Volumes {
			if m.Type == "volume" { // a real image gives this folder to its user, and the new volume takes that over
				add(tar.Header{Typeflag: tar.TypeDir, Name: m.Target, Mode: 0o777}, nil)
			}
		}
	}
	add(tar.Header{Name: "/etc/passwd", Mode: 0o644}, []byte(users))
	add(tar.Header{Name: "/etc/group", Mode: 0o644}, []byte(groups))
	for _, file := range programs { // hard links: a mount over a symbolic link would cover the program itself
		add(tar.Header{Typeflag: tar.TypeLink, Name: file, Linkname: imageEntrypoint[1:], Mode: 0o755}, nil)
	}
	_ = w.Close()
	return layer.Bytes()
}

// idOf returns the number that a user or a group has in the image.
func idOf(word string) int {
	if id, err := strconv.Atoi(cmp.Or(word, "0")); err == nil || word == "root" {
		return id
	}
	return namedID
}
