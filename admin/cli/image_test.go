package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skep/admin/cli"
	"skep/admin/config"
)

func TestImage_SaysWhatIsWrongBeforeItTouchesADisk(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for name, text := range map[string]string{
		"good.yaml": "swarm: {init: }\n", "bad.yaml": "x: 1\n", "admin.yaml": "admin: {}\n", "disk.img": strings.Repeat("\x00", 1<<16),
		"packed": "\x28\xb5\x2f\xfd", "no.pem": "no",
		"hidden.yaml": string(config.Hide([]byte("swarm: {join: {token: SWMTKN-1-" + strings.Repeat("a", 50) + "-" + strings.Repeat("b", 25) + "}}\n"))),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := run(t, cli.Config{}, "--config", dir, "credentials", "my-swarm"); got.code != 0 {
		t.Fatalf("got %+v", got)
	}
	ca := filepath.Join("skep", "my-swarm", "client-ca.pem")
	for _, tt := range []struct {
		args, want string
		code       int
	}{
		{"config disk.img", "nothing to do; specify --config or --file", 1},
		{"config disk.img --config bad.yaml", "bad.yaml:1:1: x: unknown key", 2},
		{"write disk.img new.img --config bad.yaml", "bad.yaml:1:1: x: unknown key", 2},
		{"config disk.img --config good.yaml", "disk.img: not a Skep OS image", 1},
		{"write disk.img new.img --config good.yaml", "disk.img: not a Skep OS image", 1},
		{"config packed --config good.yaml", "packed is compressed; unpack it first, or use 'skep image write packed NEW.img --config FILE'", 1},
		{"write disk.img new.img --config hidden.yaml", "hidden.yaml has placeholders for hidden secrets", 1},
		{"write disk.img new.vdi", "cannot write .vdi files; use .img (raw), .qcow2, .vhd, .vmdk or a disk", 1},
		{"config . --config good.yaml", "open .: is a directory", 1},
		{"config disk.img --config admin.yaml --client-ca " + ca, "--client-ca: admin.yaml already has an admin section", 1},
		{"config disk.img --config good.yaml --client-ca no.pem", "--client-ca: no.pem: contains no certificate", 1},
		{"config disk.img --client-ca " + ca, "--client-ca needs --config", 1},
		{"config disk.img --config good.yaml --file good.yaml --file good.yaml", "another --file has the same name", 1},
	} {
		got := run(t, cli.Config{}, append([]string{"image"}, strings.Fields(tt.args)...)...)
		if got.code != tt.code || !strings.Contains(got.stderr, tt.want) {
			t.Errorf("%s: got %+v", tt.args, got)
		}
	}
	if _, err := os.Stat("new.img"); err == nil {
		t.Error("a refused image left a file behind")
	}
	if data, err := os.ReadFile("disk.img"); err != nil || string(data) != strings.Repeat("\x00", 1<<16) {
		t.Errorf("the disk changed: %v", err)
	}
}
