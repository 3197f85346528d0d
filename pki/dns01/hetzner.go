package dns01

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"
)

const (
	hetznerURL = "https://api.hetzner.cloud/v1"
	// hetznerTries bounds the requests to a zone that another change keeps busy, and the polls of an action.
	hetznerTries = 20
)

// hetznerZone is the [Provider] for a zone in Hetzner's Cloud API. That API groups the values of a name into an RRSet. A
// change is an asynchronous action that has to be polled, and is refused while another one runs in the zone.
type hetznerZone struct{ zone, server, token string }

type hetznerRecord struct {
	Value string `json:"value"`
}

type hetznerChange struct {
	TTL     int             `json:"ttl,omitempty"`
	Records []hetznerRecord `json:"records"`
}

// hetznerReply has the fields of all replies that we read.
type hetznerReply struct {
	status int
	RRSet  struct{ Records []hetznerRecord }
	Action struct {
		ID     int64
		Status string
		Error  struct{ Message string }
	}
	Error struct{ Code, Message string }
}

func newHetzner(zone, server, token string) Provider {
	return &hetznerZone{zone: zone, server: cmp.Or(server, hetznerURL), token: token}
}

// Add implements [Provider].
func (h *hetznerZone) Add(ctx context.Context, name, value string) error {
	return without(h.token, h.ensure(ctx, name, value, true))
}

// Remove implements [Provider].
func (h *hetznerZone) Remove(ctx context.Context, name, value string) error {
	return without(h.token, h.ensure(ctx, name, value, false))
}

// ensure adds a value to a TXT record if wanted is set, and otherwise removes it. It does nothing if the record is
// already so.
func (h *hetznerZone) ensure(ctx context.Context, name, value string, wanted bool) error {
	path := "/zones/" + h.zone + "/rrsets/" + relative(name, h.zone) + "/TXT"
	change := hetznerChange{Records: []hetznerRecord{{Value: strconv.Quote(value)}}}
	found, err := h.request(ctx, http.MethodGet, path, nil)
	switch {
	case found.status == http.StatusNotFound:
		change.TTL = ttl // only for a new record: the API refuses a TTL that differs from an existing one
	case err != nil:
		return err
	}
	if slices.Contains(found.RRSet.Records, change.Records[0]) == wanted {
		return nil
	}
	action := "/actions/remove_records"
	if wanted {
		action = "/actions/add_records"
	}
	body, err := json.Marshal(change)
	if err != nil {
		return err
	}
	return h.act(ctx, path+action, body)
}

// act starts an action, and polls it until it has ended. While the zone is busy with another action, it tries the start
// again.
func (h *hetznerZone) act(ctx context.Context, path string, body []byte) error {
	reply, err := h.request(ctx, http.MethodPost, path, body)
	for try := range hetznerTries {
		busy := reply.Error.Code == "conflict" || reply.Error.Code == "locked"
		switch {
		case err != nil && !busy:
			return err
		case reply.Action.Status == "success":
			return nil
		case reply.Action.Status == "error":
			return fmt.Errorf("the DNS zone update failed: %s", reply.Action.Error.Message)
		}
		if err = pause(ctx, time.Duration(try+1)*200*time.Millisecond); err != nil {
			return err
		}
		if busy {
			reply, err = h.request(ctx, http.MethodPost, path, body)
		} else {
			reply, err = h.request(ctx, http.MethodGet, "/actions/"+strconv.FormatInt(reply.Action.ID, 10), nil)
		}
	}
	return fmt.Errorf("the update of the DNS zone %s did not finish in time", h.zone)
}

func (h *hetznerZone) request(ctx context.Context, method, path string, body []byte) (reply hetznerReply, err error) {
	req, err := http.NewRequestWithContext(ctx, method, h.server+path, bytes.NewReader(body))
	if err != nil {
		return reply, err
	}
	req.Header.Set("Authorization", "Bearer "+h.token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Timeout: requestTimeout}).Do(req)
	if err != nil {
		return reply, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(&reply)
	reply.status = resp.StatusCode
	if resp.StatusCode >= http.StatusBadRequest {
		return reply, fmt.Errorf("HTTP %d: %s (the token needs Read & Write in the project that has %s)", resp.StatusCode, reply.Error.Message, h.zone)
	}
	return reply, err
}
