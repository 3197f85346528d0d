package crypt

import (
	"encoding/json"
	"strconv"
)

// token is data in the header that belongs to a keyslot, and is readable without a key. We store the key
// that is sealed to the TPM in one.
type token struct {
	Type     string   `json:"type"`
	Keyslots []string `json:"keyslots"`
	Data     []byte   `json:"data"`
}

// Token returns the data of the token of a kind and its keyslot. The data is nil if there is none.
// The keyslot is empty if cryptsetup has removed it.
func (v *Volume) Token(kind string) (data []byte, slot string) {
	for _, raw := range v.meta.Tokens {
		if t := (token{}); json.Unmarshal(raw, &t) == nil && t.Type == kind {
			if len(t.Keyslots) == 0 {
				return t.Data, ""
			}
			return t.Data, t.Keyslots[0]
		}
	}
	return nil, ""
}

// SetToken replaces the token of a kind. The change reaches the disk with the next [Volume.Save].
func (v *Volume) SetToken(kind, slot string, data []byte) {
	for id, raw := range v.meta.Tokens {
		if t := (struct{ Type string }{}); json.Unmarshal(raw, &t) == nil && t.Type == kind {
			delete(v.meta.Tokens, id)
		}
	}
	v.meta.Tokens[freeID(v.meta.Tokens)] = marshal(token{Type: kind, Keyslots: []string{slot}, Data: data})
}

// freeID returns the lowest number that no keyslot or token among taken has as its ID.
func freeID(taken map[string]json.RawMessage) string {
	for n := 0; ; n++ {
		if id := strconv.Itoa(n); taken[id] == nil {
			return id
		}
	}
}
