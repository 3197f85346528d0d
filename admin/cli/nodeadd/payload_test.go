package nodeadd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestChoosePayload_TakesTheNewestThatFitsTheServer(t *testing.T) {
	dir := t.TempDir()
	for name := range strings.FieldsSeq("skep_1.9.0_amd64.deb skep_1.10.0_amd64.deb skep-1.10.0-1.aarch64.rpm skep-1.10.0-linux-amd64.tar.gz skep-darwin-arm64 SHA256SUMS") {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("00  skep_1.10.0_amd64.deb\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct{ file, server, want string }{
		{server: "arch x86_64\ntool dpkg", want: "skep_1.10.0_amd64.deb <nil>"},
		{server: "arch x86_64", want: "amd64.tar.gz <nil>"},
		{server: "arch aarch64\ntool rpm", want: "aarch64.rpm <nil>"},
		{server: "arch aarch64\ntool dpkg", want: "no package or binary"},
		{server: "arch armv7l", want: "nodes need amd64 or arm64"},
		{file: "skep_1.9.0_amd64.deb", server: "arch aarch64\ntool dpkg", want: "is for amd64"},
		{file: "skep_1.9.0_amd64.deb", server: "arch x86_64\ntool rpm", want: "no dpkg"},
		{file: "skep-darwin-arm64", server: "arch aarch64", want: "or Linux binary"},
		{file: "missing.deb", server: "arch x86_64\ntool dpkg", want: "no such file"},
	} {
		p, err := choosePayload(filepath.Join(dir, tt.file), parseSurvey(tt.server))
		if got := fmt.Sprintln(p.path, err); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
	if _, _, err := (payload{path: dir + "/skep_1.10.0_amd64.deb"}).read(); !strings.Contains(fmt.Sprint(err), "checksum") {
		t.Errorf("a damaged download: %v", err)
	}
}

func TestWhyKeep_NeverDowngradesOrLocks(t *testing.T) {
	const uploaded = "version 1.2.0\nbinary /usr/bin/skep\n"
	for _, tt := range []struct {
		version, server     string
		wouldLock, replaces bool
	}{
		{version: "1.2.0", server: uploaded, replaces: true},
		{version: "1.10.0", server: uploaded + "packaged", replaces: true},
		{version: "1.2.0", server: uploaded + "packaged"},
		{version: "1.1.0", server: uploaded},
		{version: "", server: uploaded},
		{version: "1.3.0", server: uploaded, wouldLock: true},
		{version: "1.3.0", server: "version 1.2.0\nbinary /usr/local/bin/skep"},
	} {
		if why := (payload{kind: "deb", version: tt.version}).whyKeep(parseSurvey(tt.server), tt.wouldLock); (why == "") != tt.replaces {
			t.Errorf("%+v: got %q", tt, why)
		}
	}
}
