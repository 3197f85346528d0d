package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/docker/cli/cli/command"
	dockerconfig "github.com/docker/cli/cli/config"

	"skep/admin/api"
)

// issuedFile lists the certificates that were signed on this computer, one JSON object per line. It lies in the directory of
// the CAs, and lets skep credentials ls show a certificate that no node has seen yet.
const issuedFile = "issued.jsonl"

// certify signs a new certificate for the user with the local CA, stores it in c, and appends it to issuedFile.
func (o credentialsOptions) certify(all authorities, c *credentials) (made api.UserCertificate, err error) {
	if c.tls.Cert, c.tls.Key, err = all.clients.Operator(o.user, o.role, time.Now(), o.expiry); err != nil {
		return made, err
	}
	if made, err = api.ParseUserCertificate(c.tls.Cert); err != nil {
		return made, err
	}
	c.description = "Skep, " + holderOf(made)
	// The directory may be read-only, which is no error: the nodes list the certificate after its first use.
	if f, openErr := os.OpenFile(filepath.Join(all.dir, issuedFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); openErr == nil {
		err = errors.Join(json.NewEncoder(f).Encode(made), f.Close())
	}
	return made, err
}

func holderOf(c api.UserCertificate) string {
	return fmt.Sprintf("as %s (%s) until %s", c.User, c.Rights(), c.Expires.Local().Format(time.DateOnly))
}

// issuedHere reads the issuedFile of the CAs that are named like the current context.
func issuedHere(docker command.Cli) (all []api.UserCertificate) {
	text, _ := os.ReadFile(filepath.Join(dockerconfig.Dir(), "skep", docker.CurrentContext(), issuedFile)) // a missing file lists none
	for line := range strings.Lines(string(text)) {
		var c api.UserCertificate
		if json.Unmarshal([]byte(line), &c) == nil {
			all = append(all, c)
		}
	}
	return all
}
