package builder_test

import (
	"strings"
	"testing"

	"skep/exec/buildspec"
)

func TestBuild_WarnsOfUnusedInputs(t *testing.T) {
	const (
		secrets  = "[Warning] One or more secrets [key] were not consumed\n"
		contexts = "[Warning] One or more build-contexts [lib] were not consumed\n"
		// A build ends at fails. At stops it ends after the mounts were read, without a container.
		fails = "COPY none /;"
		stops = " --mount=type=ssh,required true"
	)
	b := newFixture(t)
	b.tags = []string{"127.0.0.1:1/triggers:1"}
	b.build(t, "Dockerfile", "FROM scratch\nONBUILD COPY --from=lib . /\nONBUILD RUN --mount=type=secret,id=key"+stops)
	b.tags = nil
	for text, want := range map[string]string{
		"FROM scratch;USER a":                                                       secrets + contexts,
		"FROM scratch;COPY --from=lib . /":                                          secrets,
		"ARG A=lib;FROM $A:latest;USER a":                                           secrets,
		"FROM scratch AS lib;USER a":                                                secrets,
		"FROM lib;FROM scratch;USER a":                                              secrets,
		"FROM 127.0.0.1:1/triggers:1":                                               "",
		"FROM scratch AS libs;" + fails:                                             secrets + contexts,
		"FROM lib;RUN --mount=type=secret,id=keys" + stops:                          secrets,
		"FROM lib;ARG A=key;RUN --mount=type=secret,id=$A" + stops:                  "",
		"FROM lib;" + fails + "RUN --mount=type=cache,id=key,target=/c true":        secrets,
		"FROM lib;" + fails + "RUN --mount=type=secret,target=/a/key,uid=$U true":   "",
		"FROM scratch;" + fails + "RUN --mount=from=lib --mount=type=secret,id=key": "",
	} {
		b.inputs = []buildspec.Input{
			{Kind: buildspec.FilesContext, Name: "lib", Data: oneFile("file", "")},
			{Kind: buildspec.Secret, Name: "key", Data: strings.NewReader("value")},
		}
		b.warnings = ""
		if result := b.build(t, "Dockerfile", strings.ReplaceAll(text, ";", "\n")); b.warnings != want {
			t.Errorf("%q: got %q, want %q; the build: %s", text, b.warnings, want, result)
		}
	}
}
