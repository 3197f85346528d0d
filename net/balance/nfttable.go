// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"

	"skep/net/nft"
)

// nftTable is our table of nftables in one namespace. By itself it balances by
// address translation; with [IPVS] it is the companion.
type nftTable struct {
	config Config
	conn   *nft.Conn
	// current is the table as it was last written. It is valid if known is set.
	current nft.Table
	known   bool
	// checked is the generation of the ruleset at which the table was last found
	// unchanged.
	checked uint32
}

func openTable(c Config) (*nftTable, error) {
	conn, err := nft.Open()
	if err != nil {
		return nil, err
	}
	return &nftTable{config: c, conn: conn}, nil
}

func (t *nftTable) existing() ([]key, error) {
	have, _, err := t.conn.Read(nft.Inet, t.config.Table)
	if err != nil {
		return nil, err
	}
	var keys []key
	for _, m := range have.Maps {
		for _, e := range m.Elements {
			if k, ok := parseKey(e.Key); ok {
				keys = append(keys, k)
			}
		}
	}
	return keys, nil
}

// parseKey is the inverse of [nft.PortKey] with an address.
func parseKey(packed string) (key, bool) {
	split := len(packed) - nft.WidthPort
	if split < 0 {
		return key{}, false
	}
	a, ok := netip.AddrFromSlice([]byte(packed[:split]))
	rest := []byte(packed[split:])
	return key{a, rest[0], binary.BigEndian.Uint16(rest[nft.WidthPort/2:])}, ok
}

func (t *nftTable) set(ctx context.Context, services []service) error {
	return t.apply(ctx, planNFT(t.config, services))
}

// apply replaces the table in the kernel by next.
func (t *nftTable) apply(ctx context.Context, next nft.Table) error {
	if err := t.write(ctx, next); err != nil {
		return err
	}
	t.current, t.known = next, true
	return nil
}

func (t *nftTable) write(ctx context.Context, next nft.Table) error {
	if !t.known {
		return t.conn.Replace(next)
	}
	err := t.conn.Apply(t.current, next)
	if err == nil {
		return nil
	}
	// The difference does not apply if another program has changed the table.
	if replaceErr := t.conn.Replace(next); replaceErr != nil {
		return errors.Join(err, replaceErr)
	}
	t.config.Logger.WarnContext(ctx, "replaced an nftables table that another program had changed", slog.String("table", next.Name), slog.Any("err", err))
	return nil
}

func (t *nftTable) differences() (int, error) {
	have, _, err := t.conn.Read(nft.Inet, t.config.Table)
	if err != nil {
		return 0, err
	}
	return t.current.Differences(have), nil
}

func (t *nftTable) check(context.Context) (int, error) {
	if !t.known {
		return 0, nil
	}
	generation, err := t.conn.Generation()
	if err != nil || generation == t.checked {
		return 0, err
	}
	n, err := t.differences()
	if err != nil {
		return 0, err
	}
	if n > 0 {
		if err := t.conn.Replace(t.current); err != nil {
			return 0, err
		}
		// The next check reads the table again: another program may have changed
		// it since.
		generation = 0
	}
	t.checked = generation
	return n, nil
}

func (t *nftTable) destroy() error {
	if err := t.conn.Delete(nft.Inet, t.config.Table); err != nil {
		return err
	}
	t.known = false
	return nil
}

func (t *nftTable) close() error {
	if err := t.conn.Close(); err != nil {
		return fmt.Errorf("close nftables: %w", err)
	}
	return nil
}
