package api

import (
	"encoding/json"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/plaintext"
)

// MaxKeyFile limits the size of a file with an unlock key, in bytes.
const MaxKeyFile = 4 << 10

// UnlockKeyIn returns the unlock key in a file, without validating it. The file has the bare key or Docker's JSON, in
// any of the encodings in which editors and shells save text.
func UnlockKeyIn(file []byte) string {
	text := plaintext.Normalize(file)
	var req swarm.UnlockRequest
	if json.Unmarshal(text, &req) == nil {
		return req.UnlockKey
	}
	return strings.TrimSpace(string(text))
}
