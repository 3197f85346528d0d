// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"skep/net/endpoint"
	"skep/store/durable"
	"skep/store/errkind"
)

// record is an endpoint as it was requested and as it was connected.
type record struct {
	// Requested is the argument of Connect. A second call with the same argument finds
	// this record, although dynamic ports were chosen since.
	Requested endpoint.Endpoint `json:"Asked"`
	Made      endpoint.Attachment
}

// attachment returns a copy of the attachment.
func (r *record) attachment() endpoint.Attachment { return r.Made.Clone() }

// completeDevices adds the device on the default bridge to a record without Devices, as
// earlier versions write them.
func (r *record) completeDevices(bridge string) {
	address, err := netip.ParsePrefix(r.Made.Address)
	if err != nil {
		return
	}
	if len(r.Made.Devices) == 0 {
		r.Made.Devices = []endpoint.Device{{
			EndpointID: r.Made.EndpointID, Interface: cmp.Or(r.Requested.Interface, eth0), Veth: r.Made.Interface, MAC: r.Made.MAC,
			Addresses: []netip.Prefix{address}, Gateways: []netip.Addr{address.Masked().Addr().Next()},
		}}
	}
	for i, d := range r.Made.Devices {
		if d.Veth == r.Made.Interface {
			r.Made.Devices[i].Network = bridge // it has a new ID if its file was damaged
		}
	}
}

// address returns the address of an endpoint on the bridge. It is not valid for
// others.
func (r *record) address() netip.Addr {
	p, err := netip.ParsePrefix(r.Made.Address)
	if err != nil {
		return netip.Addr{}
	}
	return p.Addr()
}

func anyOnBridge(rs []*record) bool {
	return slices.ContainsFunc(rs, func(r *record) bool { return r.address().IsValid() })
}

// recordStore keeps the records on disk: a file for each, and one for the next
// address. They are useless after a reboot, so nothing is synced.
type recordStore struct{ dir, namespaces string }

const (
	suffix   = ".json"
	nextFile = "next"
)

// checkID refuses an ID that is not safe as the name of a file.
func checkID(id string) error {
	if id == "" || len(id) > 128 || strings.Trim(id, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_-") != "" {
		return errkind.Errorf(errdefs.ErrInvalidArgument, "endpoint %q: not an ID", id)
	}
	return nil
}

func (d recordStore) namespace(id string) string { return filepath.Join(d.namespaces, id) }

func (d recordStore) save(r *record) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return d.write(r.Requested.ID+suffix, b)
}

// write replaces a file atomically.
func (d recordStore) write(name string, b []byte) error {
	return durable.ReplaceVolatile(filepath.Join(d.dir, name), b)
}

func (d recordStore) remove(id string) error {
	err := os.Remove(filepath.Join(d.dir, id+suffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// load reads the records whose namespaces still exist, and removes the others.
func (d recordStore) load(log *slog.Logger) ([]*record, error) {
	entries, err := os.ReadDir(d.dir)
	if err != nil {
		return nil, err
	}
	var out []*record
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") {
			// A process died while it wrote this.
			if err := os.Remove(filepath.Join(d.dir, e.Name())); err != nil {
				return nil, err
			}
			continue
		}
		id, ok := strings.CutSuffix(e.Name(), suffix)
		if !ok {
			continue
		}
		b, err := os.ReadFile(filepath.Join(d.dir, e.Name()))
		if err != nil {
			return nil, err
		}
		r := &record{}
		if err := json.Unmarshal(b, r); err != nil || r.Requested.ID != id {
			log.Warn("discarded a damaged network attachment record", "container", id, "err", err)
			if err := d.remove(id); err != nil {
				return nil, err
			}
			continue
		}
		if !r.namespaceExists() {
			// The machine was rebooted.
			if err := d.remove(id); err != nil {
				return nil, err
			}
			continue
		}
		out = append(out, r)
	}
	return out, nil
}

func (d recordStore) saveNext(a netip.Addr) error { return d.write(nextFile, []byte(a.String())) }

func (d recordStore) loadNext() netip.Addr {
	b, err := os.ReadFile(filepath.Join(d.dir, nextFile))
	if err != nil {
		return netip.Addr{}
	}
	a, err := netip.ParseAddr(string(b))
	if err != nil {
		return netip.Addr{}
	}
	return a
}
