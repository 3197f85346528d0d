package builder_test

import (
	"archive/tar"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"

	"skep/exec/builder"
	"skep/exec/buildspec"
	"skep/exec/images"
	"skep/exec/images/transfer"
	"skep/exec/layers"
	"skep/exec/rootfs"
	"skep/store/needs"
)

// fixture builds Dockerfiles without real containers.
type fixture struct {
	*builder.Builder
	store   *images.Store
	tags    []string
	pull    bool
	noCache bool
	deploy  buildspec.Deploy
	mode    int64 // of the files in the context, if it is not 0644
	runs    *fakeContainers
	refusal error             // of downloads
	inputs  []buildspec.Input // beside the main context

	warnings string                 // that builds have sent
	headers  map[string]*tar.Header // of the last image
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	needs.Root(t)
	store, err := images.Open(images.Config{Dir: t.TempDir(), Limits: layers.DefaultLimits()})
	if err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.NewTextHandler(t.Output(), nil))
	c := builder.Config{Dir: t.TempDir(), Images: store, Puller: transfer.New(store, transfer.Config{}), Logger: logger}
	runs := &fakeContainers{}
	c.Containers = runs
	return &fixture{Builder: builder.Open(t.Context(), c), store: store, runs: runs}
}

// build takes names and contents of files. It returns the config and the files of the image, or
// the error.
func (b *fixture) build(t *testing.T, files ...string) string {
	t.Helper()
	var context, shown bytes.Buffer
	_ = rootfs.WriteTar(&context, func(to rootfs.Sink) error {
		for i := 0; i < len(files); i += 2 {
			_ = to(&tar.Header{Name: files[i], Typeflag: tar.TypeReg, Mode: cmp.Or(b.mode, 0o644), Uid: 9, Size: int64(len(files[i+1]))}, strings.NewReader(files[i+1]))
		}
		return nil
	})
	req := buildspec.Build{Context: &context, Tags: b.tags, Pull: b.pull, NoCache: b.noCache, Deploy: b.deploy, AllowHost: func(string) error { return b.refusal }}
	if b.inputs != nil {
		var body bytes.Buffer
		_ = buildspec.WriteInputs(&body, append(b.inputs, buildspec.Input{Kind: buildspec.MainContext, Data: &context}))
		req.Inputs = buildspec.ReadInputs(&body)
	}
	id, err := b.Build(t.Context(), req, func(e buildspec.Event) {
		if e.Kind == buildspec.Warning {
			b.warnings += "[Warning] " + e.Text + "\n"
		}
	})
	if err != nil {
		return err.Error()
	}
	image, err := b.store.Rootfs(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	defer image.Release()
	root, err := rootfs.MountLayers(t.Context(), image.Lower, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var list []string
	b.headers = map[string]*tar.Header{}
	err = errors.Join(json.NewEncoder(&shown).Encode(image.Config), root.Read(t.Context(), "/", "/", nil, func(h *tar.Header, _ io.Reader) error {
		b.headers[h.Name] = h
		list = append(list, strings.TrimSuffix(fmt.Sprintf("%s:%d:%d", h.Name, h.Uid, h.Gid), ":0:0"))
		return nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	return shown.String() + fmt.Sprint(list[1:])
}

func TestBuild_Instructions(t *testing.T) {
	b := newFixture(t)
	for text, want := range map[string]string{
		"COPY a x":                                       "[/x]",
		"COPY a d x/":                                    "[/x/ /x/a /x/b]",
		"COPY --chown=5 ../*/b none* /x/":                "[/x/:5:5 /x/b:5:5]",
		"COPY zeros /":                                   "[/zeros]", // compresses very well
		"COPY a d/b x":                                   "[/x]",
		"COPY none /":                                    "Dockerfile:2: file not found in build context",
		"COPY --chown=nobody a /":                        "[/a]",
		"COPY --chown=7:none a /":                        "[/a:7:7]",
		"COPY --chown=none:8 a /":                        "[/a:0:8]",
		"USER later;WORKDIR /w":                          "[/w/]",
		"ARG A=1 B=$A;USER $B":                           `"User":"1"`,
		"ARG A=arg;ENV A=env;USER $A":                    `"User":"env"`,
		"ENV A=env;ARG A;USER $A":                        `"User":"env"`,
		"ENV A=env;ARG A=arg;FROM first;USER $A":         `"User":"env"`,
		"ARG TARGETSTAGE;USER $TARGETSTAGE":              `"User":"first"`,
		"FROM scratch;ARG TARGETSTAGE;USER $TARGETSTAGE": `"User":"default"`,
		"FROM scratch AS first;COPY a x;FROM first":      "[/x]",
		"COPY a x;FROM scratch AS b;ONBUILD COPY --from=first x y;FROM b": "[/y]",
		"ONBUILD COPY --from=b a a;FROM first AS b":                       "circular dependency",
		"RUN --mount=from=scratch true":                                   "or set WORKDIR",
		"RUN --mount=type=ssh,required true":                              "not supported",
		"COPY --chmod=999 a /":                                            "--chmod=999",
		"COPY a .wh.a":                                                    "cannot be in an image",
		"ONBUILD COPY a x;FROM first":                                     "[/x]",
		"ENV A=env;ARG A=arg B=b;USER $A${B}":                             `"User":"argb"`,
		"ARG TARGETOS;USER $TARGETOS$BUILDOS":                             `"User":"linux"`,
		"ARG A=1;FROM scratch;USER ${A:-none}":                            `"User":"none"`,
		`CMD a;FROM first;ENTRYPOINT ["b"]`:                               `"Entrypoint":["b"]}`,
		`SHELL ["s"];CMD a;ENTRYPOINT ["b"]`:                              `"Cmd":["s","a"]`,
		`ENV P="1-2 3/UDP";EXPOSE $P`:                                     `{"1/tcp":{},"2/tcp":{},"3/udp":{}}`,
		"EXPOSE http":                                                     "want a port",
		"STOPSIGNAL NONE":                                                 "invalid signal",
		"FROM --platform=linux/s390x scratch":                             "building for linux/s390x",
		"RUN --network=host true":                                         "needs a build with --network host",
	} {
		dockerfile := "FROM scratch AS first\n" + strings.ReplaceAll(text, ";", "\n")
		if got := b.build(t, "Dockerfile", dockerfile, "a", "1", "d/b", "2", "zeros", string(make([]byte, 1<<20))); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestBuild_ReadsFilesAsWindowsSavesThem(t *testing.T) {
	utf16 := func(text string) string { return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	got := newFixture(t).build(t, "dockerfile", utf16("FROM scratch\r\nCOPY . \\\r\n/\r\n"), ".dockerignore", utf16("*\r\n!d/b\r\n"), "d/a", "", "d/b", "")
	if !strings.Contains(got, "[/d/ /d/b]") {
		t.Error(got)
	}
}

func TestBuild_Downloads(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/file" {
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	b := newFixture(t)
	for text, want := range map[string]string{
		"URL/file?x /": "[/file]", "URL/none /": "404", "URL/x.git /": "Git repository",
		"--checksum=sha256:" + strings.Repeat("0", 64) + " URL/file /": "its checksum is sha256:e3b0",
	} {
		if got := b.build(t, "Dockerfile", "FROM scratch\nADD "+strings.ReplaceAll(text, "URL", server.URL)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	b.refusal = errors.New("for admins")
	if got := b.build(t, "Dockerfile", "FROM scratch\nADD "+server.URL+"/file /"); !strings.Contains(got, "for admins") {
		t.Error(got)
	}
}

func TestPruneCache_FreesTheLayersOfRemovedImages(t *testing.T) {
	b := newFixture(t)
	b.build(t, "Dockerfile", "FROM scratch\nCOPY . /")
	for _, imageExists := range []bool{true, false} {
		report, err := b.PruneCache(t.Context(), buildspec.Prune{})
		if err != nil || (report.SpaceReclaimed == 0) != imageExists {
			t.Errorf("image exists: %v: got %+v, %v", imageExists, report, err)
		}
		for _, u := range b.store.Unused() {
			if _, err = b.store.Remove(t.Context(), u.ID.String(), true, true); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestBuild_PullsItsBaseIfItIsMissingOrAskedTo(t *testing.T) {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	name := server.Listener.Addr().String() + "/base:latest"
	maker, user := newFixture(t), newFixture(t)
	maker.tags = []string{name}
	for _, tt := range []struct {
		pushed, want string
		pull         bool
	}{{"/one", "[/one]", false}, {"/two", "[/one]", false}, {"/two", "[/two]", true}} {
		maker.build(t, "Dockerfile", "FROM scratch\nCOPY Dockerfile "+tt.pushed)
		if err := transfer.New(maker.store, transfer.Config{}).Push(t.Context(), name, nil, nil); err != nil {
			t.Fatal(err)
		}
		user.pull = tt.pull
		if got := user.build(t, "Dockerfile", "FROM "+name); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestBuild_OfADeployTakesTheStepsOfTheRunningImage(t *testing.T) {
	b := newFixture(t)
	build := func(tag, content string) string {
		b.tags = []string{tag}
		b.build(t, "Dockerfile", "FROM scratch\nCOPY file /\nCMD [\"x\"]", "file", content)
		image, err := b.store.Rootfs(t.Context(), tag)
		if err != nil {
			t.Fatal(err)
		}
		image.Release()
		return image.ID
	}
	running := build("running", "a")
	// Another node has the image, but none of its steps in its cache.
	b.Builder = builder.Open(t.Context(), builder.Config{Dir: t.TempDir(), Images: b.store, Containers: b.runs, Logger: slog.New(slog.DiscardHandler)})
	b.deploy = buildspec.ParseDeploy(buildspec.Deploy{ID: "d", Running: "running"}.String())
	if build("same", "a") != running || build("edited", "b") == running {
		t.Error("only the same files are to give the running image")
	}
	if b.noCache = true; build("fresh", "a") == running {
		t.Error("--no-cache has used the running image")
	}
}
