package config_test

import (
	"encoding/binary"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"

	"skep/admin/config"
	"skep/pki"
)

// utf16As is text as editors of Windows save it.
func utf16As(order binary.AppendByteOrder, text string) []byte {
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, u)
	}
	return b
}

// saved are the forms that people's programs save a text in.
func saved(text string) map[string][]byte {
	return map[string][]byte{
		"as it is":         []byte(text),
		"byte-order mark":  []byte("\ufeff" + text),
		"carriage returns": []byte(strings.ReplaceAll(text, "\n", "\r\n")),
		"only returns":     []byte(strings.ReplaceAll(text, "\n", "\r")),
		"UTF-16":           utf16As(binary.LittleEndian, "\ufeff"+strings.ReplaceAll(text, "\n", "\r\n")),
		"UTF-16, big end":  utf16As(binary.BigEndian, "\ufeff"+text),
	}
}

func write(t *testing.T, b []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLoad_ReadsWhateverFormAFileWasSavedIn(t *testing.T) {
	want, err := config.Parse([]byte(full), "f")
	if err != nil {
		t.Fatal(err)
	}
	forms := saved(full)
	forms["a version"] = []byte("# a file\n%YAML 1.2\n---\n" + full)
	forms["fences of a page"] = []byte("```yaml\n" + full + "```\n")
	forms["tabs that mean nothing"] = []byte("\t\n" + full + "\t# the end\n")
	forms["no-break spaces"] = []byte(strings.NewReplacer("\n  ", "\n\u00a0 ", "availability: ", "availability:\u00a0").Replace(full))
	forms["capitals"] = []byte(strings.NewReplacer("drain", "Drain", "debug", "DEBUG").Replace(full))
	for name, b := range forms {
		t.Run(name, func(t *testing.T) {
			got, err := config.Load(write(t, b))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, got, cmp.Comparer(sameAddr), cmp.Comparer(samePrefix)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestParse_RefusesWhatIsNoYAMLText(t *testing.T) {
	for _, tt := range []struct{ name, in, want string }{
		{"Latin-1", "hostname: a\n\n# f\xfcr das B\xfcro\n", "f:3:1: the line is not UTF-8; save the file as UTF-8"},
		{"binary", "hostname: a\x01\n", "f:1:1: not YAML: control characters are not allowed"},
		{"tab", "hostname: a\n\n\nswarm:\n\tlisten: 0.0.0.0:2377\n", "f:5:1: not YAML: found character that cannot start any token"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := config.Parse([]byte(tt.in), "f"); err == nil || err.Error() != tt.want {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestMaterial_FindsTheTokenInWhatPeopleSave(t *testing.T) {
	token := "SWMTKN-1-" + strings.Repeat("0123456789", 5) + "-" + strings.Repeat("abcde", 5)
	texts := saved(token + "\n")
	texts["quotes"] = []byte("“" + token + "”")
	texts["the command"] = []byte("To add a worker to this swarm, run the following command:\n\n    docker swarm join --token " + token + " 10.0.0.1:2377\n\n")
	texts["twice the same"] = []byte(token + "\n" + token)
	for name, b := range texts {
		if got, err := config.Material(write(t, b)).Token(); got != token || err != nil {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	c, err := config.Parse([]byte("swarm: {join: {token: 'docker swarm join --token "+token+" 10.0.0.1:2377', managers: ['10.0.0.1:2377']}}"), "f")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.Swarm.Join.Token.Token(); got != token || err != nil || c.Swarm.Join.Token.String() != "[sealed]" {
		t.Errorf("in the node file: got %q, %v", got, err)
	}
	for text, want := range map[string]string{
		"":                                  "empty; expected the output of 'docker swarm join-token -q'",
		"hello":                             "invalid join token: expected the output of 'docker swarm join-token -q'",
		token[:40] + "\n" + token[40:]:      "invalid join token: it has 40 characters; want 85, on one line",
		token + " " + token[:84] + "x":      "found two join tokens; expected one",
		token[:len(token)-1] + "\n" + token: "invalid join token: it has 84 characters; want 85, on one line",
	} {
		path := write(t, []byte(text))
		if _, err := config.Material(path).Token(); err == nil || !strings.HasPrefix(err.Error(), path+": "+want) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestMaterial_ReadsCertificatesAsTheyAreExported(t *testing.T) {
	want, key, err := pki.SelfSigned([]string{"x"}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	forms := saved(string(want))
	forms["comments"] = append([]byte("Bag Attributes\n  friendlyName: B\xfcro\n"), want...)
	forms["indented"] = []byte("  " + strings.ReplaceAll(string(want), "\n", "\n  "))
	block, _ := pem.Decode(want)
	forms["DER"] = block.Bytes
	for name, b := range forms {
		got, err := config.Material(write(t, b)).Certificates()
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if found, _ := pem.Decode(got); found == nil || string(found.Bytes) != string(block.Bytes) {
			t.Errorf("%s: got %q", name, got)
		}
	}
	for _, b := range [][]byte{nil, []byte("x"), key} {
		path := write(t, b)
		if _, err := config.Material(path).Certificates(); err == nil || !strings.HasPrefix(err.Error(), path+": contains no certificate") {
			t.Errorf("got %v", err)
		}
	}
}

// A key that is added to the node file and not here would be lost.
func TestYAML_ReadsBackAsTheSameConfiguration(t *testing.T) {
	for _, in := range []string{
		"", full, "swarm: {init: }",
		"swarm: {join: {token_file: /t, managers: ['a:1', 'b:2']}}\nadmin: {tls: {cert: /c, key: /k}}\n" +
			"registries: [{host: a, insecure: true}, {host: b, ca: /x}]\nhostname: '1'",
	} {
		want, err := config.Parse([]byte(in), "f")
		if err != nil {
			t.Fatal(err)
		}
		text, err := want.YAML()
		if err != nil {
			t.Fatal(err)
		}
		got, err := config.Parse(text, "shown")
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if diff := cmp.Diff(want, got, cmp.Comparer(sameAddr), cmp.Comparer(samePrefix)); diff != "" {
			t.Errorf("%s\n%s", diff, text)
		}
	}
}

func TestYAML_HidesSecrets(t *testing.T) {
	const in = "swarm: {join: {token: SWMTKN-1-secret, managers: ['a:1']}}\n" +
		"admin: {tls: {cert: /c, key: \"-----BEGIN PRIVATE KEY-----\\nsecret\\n\"}}\n"
	c, err := config.Parse([]byte(in), "f")
	if err != nil {
		t.Fatal(err)
	}
	text, err := c.YAML()
	if err != nil || strings.Contains(string(text), "secret") || strings.Count(string(text), "[sealed]") != 2 {
		t.Errorf("%v, %s", err, text)
	}
}
