package backupspec

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

const (
	password = "RESTIC_PASSWORD=hush1\n"
	s3Keys   = "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=hush2\n"
	sshKeys  = "SKEP_SSH_PASSWORD=hush3\nSKEP_SSH_HOST_KEY='# a comment\n[nas]:2222 ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB\n'\n"
	folder   = "RESTIC_REPOSITORY=/mnt/b\n"
)

func TestParseTarget_ReadsAddressesAndHidesSecrets(t *testing.T) {
	for _, c := range []struct{ address, keys, want string }{
		{"/mnt/b/", "", "/mnt/b/swarm"},
		{"local:/mnt/b", "", "/mnt/b/swarm"},
		{"s3:host/bucket", s3Keys, "s3:https://host/bucket/swarm"},
		{"s3://host/bucket", s3Keys, "s3:https://host/bucket/swarm"},
		{"s3:http://host:9000/bucket/a/b/", s3Keys, "s3:http://host:9000/bucket/a/b/swarm"},
		{"sftp:me@nas:/srv/b", sshKeys, "sftp://me@nas:22//srv/b/swarm"},
		{"sftp:me@nas:b", sshKeys, "sftp://me@nas:22/b/swarm"},
		{"sftp://me@[::1]:2222//srv/b", sshKeys, "sftp://me@[::1]:2222//srv/b/swarm"},
	} {
		target, err := ParseTarget([]byte("RESTIC_REPOSITORY=" + c.address + "\n" + password + c.keys))
		if got := target.Address(StateRepository); err != nil || got != c.want {
			t.Errorf("%s: got %s, %v; want %s", c.address, got, err, c.want)
		}
		encoded, _ := json.Marshal(target)
		if shown := fmt.Sprintf("%v %+v %#v %s", target, target, target, encoded); strings.Contains(shown, "hush") {
			t.Errorf("%s shows a secret", shown)
		}
	}
}

func TestParseTarget_ReadsFilesAsPeopleSaveThem(t *testing.T) {
	for text, want := range map[string]Secret{
		"\ufeff# offsite\r\n\r\nexport RESTIC_PASSWORD=a#b # note\r\n" + folder: "a#b",
		folder + "  RESTIC_PASSWORD = \"a 'b\"  ":                               "a 'b",
		folder + "RESTIC_PASSWORD='$a\\ #b' # note":                             `$a\ #b`,
		folder + "RESTIC_PASSWORD=YQ==\n# the end":                              "YQ==",
	} {
		if got, err := ParseTarget([]byte(text)); err != nil || got.Password != want || got.Path != "/mnt/b" {
			t.Errorf("%q: got %q, %v", text, string(got.Password), err)
		}
	}
}

func TestParseTarget_RefusesWithoutShowingSecrets(t *testing.T) {
	for text, want := range map[string]string{
		"":     "RESTIC_REPOSITORY is missing",
		folder: "RESTIC_PASSWORD is missing",
		"\n" + folder + "RESTIC_PASWORD=hush\n\n":                        "line 3: RESTIC_PASWORD is unknown",
		folder + "hush==":                                                "line 2: the key is unknown",
		folder + "hush":                                                  "line 2: expected KEY=value",
		folder + password + password:                                     "line 3: RESTIC_PASSWORD is set twice",
		folder + "RESTIC_PASSWORD=hush$x":                                "single quotes",
		folder + `RESTIC_PASSWORD="hush$x"`:                              "single quotes",
		folder + "RESTIC_PASSWORD='hush":                                 "no closing quote",
		folder + "RESTIC_PASSWORD='hush'x":                               "after its closing quote",
		folder + password + s3Keys:                                       "does not apply",
		password + "RESTIC_REPOSITORY=backups":                           "absolute path",
		password + "RESTIC_REPOSITORY=s3://bucket":                       "the host or the bucket is missing",
		password + "RESTIC_REPOSITORY=s3:host/b":                         "AWS_ACCESS_KEY_ID is missing",
		password + "RESTIC_REPOSITORY=s3:https://a:hush@host/b":          "contains a password",
		password + "RESTIC_REPOSITORY=sftp:me:hush@nas:/b":               "expected s3:",
		password + "RESTIC_REPOSITORY=sftp:nas:/b":                       "the user is missing",
		password + "RESTIC_REPOSITORY=sftp:me@nas:/b\nSKEP_SSH_KEY=hush": "not a private key",
		password + "RESTIC_REPOSITORY=sftp:me@nas:\nSKEP_SSH_PASSWORD=x": "ssh-keyscan -p 22 nas",
		password + s3Keys + "RESTIC_REPOSITORY=s3:h/b\nSKEP_CA_CERT=/ca": "not a certificate",
	} {
		_, err := ParseTarget([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
