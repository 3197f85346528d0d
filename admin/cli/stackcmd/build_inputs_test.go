package stackcmd

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"skep/exec/buildspec"
)

// sent returns the inputs of one flag as the node reads them, or the error.
func sent(t *testing.T, secrets, contexts []string) string {
	t.Helper()
	var body, shown bytes.Buffer
	read, err := (&buildCli{secrets: secrets}).readSecrets(&shown)
	if err != nil {
		return err.Error()
	}
	inputs, err := openContexts(contexts)
	defer closeAll(inputs)
	for id, data := range read {
		inputs = append(inputs, buildspec.Input{Kind: buildspec.Secret, Name: id, Data: bytes.NewReader(data)})
	}
	if err == nil {
		err = buildspec.WriteInputs(&body, inputs)
	}
	if err != nil {
		return err.Error()
	}
	for in, err := range buildspec.ReadInputs(&body) {
		if err != nil {
			t.Fatal(err)
		}
		data, _ := io.ReadAll(in.Data)
		fmt.Fprintf(&shown, "%s %s=%s;", in.Kind, in.Name, data)
	}
	return shown.String()
}

func TestFlags_HaveTheFormsOfBuildx(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("TOKEN", "of the variable")
	for name, text := range map[string]string{"key": "of the file", "TOKEN": "of the other file", "large": strings.Repeat("x", buildspec.MaxSecret+1)} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for text, want := range map[string]string{
		"id=a,src=key":            "secret a=of the file;",
		`"id=a, b",SOURCE=key`:    "secret a, b=of the file;",
		"id=key":                  "secret key=of the file;",
		"id=TOKEN":                "secret TOKEN=of the variable;",
		"id=TOKEN,type=file":      "secret TOKEN=of the other file;",
		"id=a,env=TOKEN":          "secret a=of the variable;",
		"id=a,type=env,src=TOKEN": "secret a=of the variable;",
		"id=a,env=NOT_SET":        "its variable is not set\nsecret a=;",
		"id=a":                    "--secret: open a",
		"id=large":                "larger than 512000 bytes",
		"src=key":                 "expected id=NAME",
		"id=a,value=x":            "expected id=NAME",
		"":                        "expected id=NAME",
	} {
		if got := sent(t, []string{text}, nil); !strings.Contains(got, want) {
			t.Errorf("--secret %s: got %q, want %q", text, got, want)
		}
	}
	for text, want := range map[string]string{
		"docker.io/library/a:latest=docker-image://b:1": "image a=b:1;",
		"a=https://files.example/a.tar":                 "url a=https://files.example/a.tar;",
		"a=.":                                           "files a=TOKEN",
		"a=key":                                         "is not a directory",
		"a=oci-layout://x":                              "load the image",
		"a=git@git.example:a.git":                       "to use a Git repository, clone it first",
		"A=.":                                           "invalid name",
		"a":                                             "expected NAME=DIRECTORY",
	} {
		if got := sent(t, nil, []string{text}); !strings.Contains(got, want) {
			t.Errorf("--build-context %s: got %.100q, want %q", text, got, want)
		}
	}
}
