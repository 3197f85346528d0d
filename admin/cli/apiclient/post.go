package apiclient

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"

	"github.com/moby/moby/client"
)

// Post sends a value as JSON, and decodes the reply unless to is nil.
func Post(ctx context.Context, c client.APIClient, path string, sent, to any) error {
	body, err := json.Marshal(sent)
	if err != nil {
		return err
	}
	resp, err := RequestWith(ctx, c, http.MethodPost, path, http.Header{"Content-Type": {"application/json"}}, bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if to == nil {
		return nil
	}
	return json.NewDecoder(resp.Body).Decode(to)
}
