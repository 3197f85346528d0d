package scripttest

import (
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"skep/appliance/e2e/nodetest"
)

// harmCommands are the words for faults of a machine's disk, clock and ports.
//
//	smalldisks              machines that are made from now on have disks of 300 MB
//	realdisks               or block devices with ext4
//	stall|unstall NAME      writes to such a device wait, and no longer
//	dhcp                    their node files name no address
//	fill|unfill NAME        takes all free space of such a disk, and frees it
//	mount NAME DIR PATH     a directory of the script is a disk below the node's data, until the power is cut
//	image NAME              an image of the node's data is taken, while its machine is off
//	revert NAME             the image takes the place of its data
//	slow|fast NAME          a sync of the node takes 250 ms, and no longer
//	jump NAME DURATION      the node's clock is that far ahead, or behind
//	setclock NAME           it is right again
//	occupy NAME udp|tcp PORT   another program has that port
//	vacate NAME             it has ended
func harmCommands() map[string]command {
	at := func(f func(ts *testscript.TestScript, n *nodetest.Node, args []string)) command {
		return func(ts *testscript.TestScript, _ bool, args []string) {
			f(ts, onStage(ts).swarm.Node(failing(ts), args[0]), args[1:])
		}
	}
	undo := at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) { onStage(ts).undo[n]() })
	return map[string]command{
		"smalldisks": func(ts *testscript.TestScript, _ bool, _ []string) { onStage(ts).swarm.SmallDisks = true },
		"dhcp":       func(ts *testscript.TestScript, _ bool, _ []string) { onStage(ts).swarm.DHCP = true },
		"fill":       at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) { n.Fill(failing(ts)) }),
		"unfill":     at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) { n.Unfill(failing(ts)) }),
		"slow":       at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) { until(ts, n, n.SlowDisk(failing(ts))) }),
		"mount": at(func(ts *testscript.TestScript, n *nodetest.Node, args []string) {
			n.Shell(failing(ts), fmt.Sprintf("mount --bind %q %q", ts.MkAbs(args[0]), n.Path("data", args[1])))
		}),
		"realdisks": func(ts *testscript.TestScript, _ bool, _ []string) {
			onStage(ts).swarm.Hardware = func(string) nodetest.Hardware { return nodetest.Hardware{FileSystem: "ext4", DiskBytes: 1 << 30} }
		},
		"stall":     at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) { until(ts, n, n.PauseDisk(failing(ts))) }),
		"unstall":   undo,
		"fast":      undo,
		"protect":   at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) { n.ProtectVolumes(failing(ts), true) }),
		"unprotect": at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) { n.ProtectVolumes(failing(ts), false) }),
		"image": at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) {
			ts.Check(ts.Exec("cp", "-a", n.Path("data"), n.Path("image")))
		}),
		"revert": at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) {
			ts.Check(os.RemoveAll(n.Path("data")))
			ts.Check(os.Rename(n.Path("image"), n.Path("data")))
		}),
		"jump": at(func(ts *testscript.TestScript, n *nodetest.Node, args []string) {
			by, err := time.ParseDuration(args[0])
			ts.Check(err)
			n.SetClock(failing(ts), by)
		}),
		"setclock": at(func(ts *testscript.TestScript, n *nodetest.Node, _ []string) { n.SetClock(failing(ts), 0) }),
		"occupy":   at(cmdOccupy),
		"vacate":   undo,
	}
}

// until notes how a fault of a node ends: by its word, or with the script.
func until(ts *testscript.TestScript, n *nodetest.Node, undo func()) {
	once := sync.OnceFunc(undo)
	ts.Defer(once)
	onStage(ts).undo[n] = once
}

func cmdOccupy(ts *testscript.TestScript, n *nodetest.Node, args []string) {
	var socket io.Closer
	ts.Check(n.DoInNetwork(func() (err error) {
		if args[0] == "udp" {
			socket, err = net.ListenPacket("udp4", ":"+args[1])
		} else {
			socket, err = net.Listen("tcp4", ":"+args[1])
		}
		return err
	}))
	until(ts, n, func() { _ = socket.Close() })
}
