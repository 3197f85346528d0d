package builder_test

import (
	"archive/tar"
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"skep/exec/buildspec"
	"skep/exec/rootfs"
)

func oneFile(name, text string) io.Reader {
	var b bytes.Buffer
	_ = rootfs.WriteTar(&b, func(to rootfs.Sink) error {
		return to(&tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o644, Size: int64(len(text))}, strings.NewReader(text))
	})
	return &b
}

func TestBuild_NamedContexts(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/tar" {
			_, _ = io.Copy(w, oneFile("fetched", ""))
		}
	}))
	defer server.Close()
	// The names are the server's, so that one that is not replaced is pulled from there.
	local := strings.NewReplacer("HOST", server.Listener.Addr().String(), ";", "\n").Replace
	b := newFixture(t)
	b.tags = []string{local("HOST/other:1")}
	b.build(t, "Dockerfile", "FROM scratch\nCOPY Dockerfile /image")
	b.tags = nil
	for text, want := range map[string]string{
		"FROM scratch;COPY --from=HOST/files . /":                          "[/file]",
		"FROM HOST/files":                                                  "[/file]",
		"FROM scratch AS stage;RUN false;FROM stage;COPY --from=0 image x": "[/image /x]",
		"FROM scratch;COPY --from=HOST/files none /":                       "file not found in --from=HOST/files",
		"FROM HOST/base:latest":                                            "[/image]",
		"FROM scratch;COPY --from=HOST/base image x":                       "[/x]",
		"FROM HOST/tar;COPY --from=HOST/plain . /":                         "[/context /fetched]",
	} {
		b.inputs = []buildspec.Input{
			{Kind: buildspec.FilesContext, Name: local("HOST/files"), Data: oneFile("file", "")},
			{Kind: buildspec.ImageContext, Name: local("HOST/base"), Data: strings.NewReader(local("HOST/other:1"))},
			{Kind: buildspec.ImageContext, Name: "stage", Data: strings.NewReader(local("HOST/other:1"))},
			{Kind: buildspec.URLContext, Name: local("HOST/tar"), Data: strings.NewReader(server.URL + "/tar")},
			{Kind: buildspec.URLContext, Name: local("HOST/plain"), Data: strings.NewReader(server.URL + "/plain")},
		}
		if got := b.build(t, "Dockerfile", local(text)); !strings.Contains(got, local(want)) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestBuild_RefusesBadInputs(t *testing.T) {
	body := func(inputs ...buildspec.Input) []byte {
		var b bytes.Buffer
		if err := buildspec.WriteInputs(&b, inputs); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	input := func(kind buildspec.InputKind, name, data string) buildspec.Input {
		return buildspec.Input{Kind: kind, Name: name, Data: strings.NewReader(data)}
	}
	whole := body(buildspec.Input{Kind: buildspec.MainContext, Data: oneFile("Dockerfile", "FROM scratch\nUSER a")})
	b := newFixture(t)
	for want, sent := range map[string][]byte{
		"secret a is larger than":     body(input(buildspec.Secret, "a", strings.Repeat("x", buildspec.MaxSecret+1))),
		"more than 100 secrets":       body(slices.Repeat([]buildspec.Input{input(buildspec.Secret, "a", "")}, 102)...),
		"is specified twice":          body(input(buildspec.FilesContext, "a", ""), input(buildspec.FilesContext, "a:latest", "")),
		"invalid name":                body(input(buildspec.FilesContext, "../a", "")),
		"unknown kind of build input": body(input("ssh", "a", "")),
		"read the inputs":             []byte("no parts"),
		"EOF":                         whole[:len(whole)-100],
	} {
		_, err := b.Build(t.Context(), buildspec.Build{Inputs: buildspec.ReadInputs(bytes.NewReader(sent))}, func(buildspec.Event) {})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
