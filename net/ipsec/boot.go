// SPDX-License-Identifier: Apache-2.0

package ipsec

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// Boot returns an ID for the time since the kernel last lost a key for sending, by a
// reboot or by another program. The managers make keys for one boot only.
//
// A lost key must not be used again: it would count packets from 0 again, which the
// receiver drops as replays, and which breaks the security of GCM. So nothing is sent
// to the peer until there is a key for the new boot.
func (e *ESP) Boot() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.boot
}

// stateKey identifies a state in the kernel.
type stateKey struct {
	dst netip.Addr
	spi uint32
}

func (s state) key() stateKey { return stateKey{s.dst, s.spi} }

// openBoot continues the boot of an earlier process, or begins a new one.
func (e *ESP) openBoot() error {
	b, err := os.ReadFile(e.cfg.File)
	if e.cfg.File == "" || errors.Is(err, fs.ErrNotExist) {
		return e.newBoot()
	}
	if err != nil {
		return fmt.Errorf("read IPsec boot ID: %w", err)
	}
	e.boot = strings.TrimSpace(string(b))
	return nil
}

func (e *ESP) newBoot() error {
	e.boot = rand.Text()
	if e.cfg.File == "" {
		return nil
	}
	if err := os.WriteFile(e.cfg.File, []byte(e.boot+"\n"), 0o600); err != nil {
		return fmt.Errorf("save IPsec boot ID: %w", err)
	}
	return nil
}

// withoutLost returns the wanted plan without the states for sending that the kernel
// has lost. lost are those whose loss was not handled yet.
func (e *ESP) withoutLost(have plan) (want plan, lost []state) {
	want = e.want
	gone := func(s state) bool {
		_, there := slices.BinarySearchFunc(have.states, s, state.compare)
		installed, known := e.outbound[s.key()]
		if there || !known {
			return false
		}
		if installed {
			lost = append(lost, s)
		}
		return true
	}
	want.states = slices.DeleteFunc(slices.Clone(want.states), gone)
	return want, lost
}

// handleLost begins a new boot if states were lost.
func (e *ESP) handleLost(lost []state) error {
	if len(lost) == 0 {
		return nil
	}
	for _, s := range lost {
		e.cfg.Logger.Warn("lost an outbound IPsec key; waiting for a new one", "peer", s.dst)
		e.outbound[s.key()] = false
	}
	if err := e.newBoot(); err != nil {
		return err
	}
	if e.cfg.Lost != nil {
		e.cfg.Lost()
	}
	return nil
}

// rememberSent updates outbound with the wanted keys that the kernel has now.
func (e *ESP) rememberSent(have plan) {
	sending := map[stateKey]bool{}
	for _, p := range e.want.policies {
		if p.spi != 0 {
			sending[stateKey{p.dst.Addr(), p.spi}] = true
		}
	}
	for k := range sending {
		// A key is forgotten only when another replaces it: until then, it may be wanted again.
		maps.DeleteFunc(e.outbound, func(former stateKey, _ bool) bool { return former.dst == k.dst && former != k })
	}
	for _, s := range have.states {
		if sending[s.key()] {
			e.outbound[s.key()] = true
		}
	}
}
