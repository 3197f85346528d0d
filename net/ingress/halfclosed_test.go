// SPDX-License-Identifier: Apache-2.0

package ingress_test

import (
	"os"
	"testing"
)

// The router and the task both translate a connection, so both must remember it.
func TestMesh_RemembersHalfClosedConnections(t *testing.T) {
	w := newWorld(t, 1)
	a := w.run(w.nodes[0], "a")
	w.publish(8080, "", 0, 80, a)
	for name, path := range map[string]string{"router": w.state(w.nodes[0]).Namespace, "task": a.path} {
		withFilter(t, path, func() error {
			seconds, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_close_wait")
			if string(seconds) != "3600\n" {
				t.Errorf("the %s forgets a half-closed connection after %q seconds", name, seconds)
			}
			return err
		})
	}
}
