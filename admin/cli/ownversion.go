package cli

import (
	"context"

	"github.com/moby/moby/client"

	"skep/admin/api"
)

// ownVersion returns the version of Skep on a node. It is empty for the first releases, which
// have it in place of Docker's.
func ownVersion(ctx context.Context, c client.APIClient) string {
	v, _ := c.ServerVersion(ctx, client.ServerVersionOptions{}) // the next request reports a node that is away
	for _, part := range v.Components {
		if part.Name == api.ProductName {
			return part.Version
		}
	}
	return ""
}
