package stackcmd

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"strings"

	"skep/admin/compose"
)

// commitOf returns the git commit of a project's checkout, followed by -dirty if tracked files have been edited since.
// It is "" outside a checkout.
func commitOf(ctx context.Context, o compose.Options) string {
	described, err := exec.CommandContext(ctx, "git", "-C", o.Dir, "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*").Output()
	if err != nil { // the container of a CI job often has the checkout, but no git
		return fmt.Sprintf("%.8s", cmp.Or(o.Variables["GITHUB_SHA"], o.Variables["CI_COMMIT_SHA"]))
	}
	return strings.TrimSpace(string(described))
}
