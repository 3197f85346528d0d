package nodetest

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"skep/store/needs"
)

// Linux has no namespace for the wall clock, and a static program loads no library that could fake
// it. So the runtime's time.now is changed, in the node's memory and in a copy of its program. Where
// that function loads the seconds, it jumps to its own branch for kernels without a vDSO, which is
// replaced by the same load, an addition, and a jump back.
const (
	loadSeconds = "\x48\x8b\x44\x24\x10"                             // MOVQ 16(SP), AX
	withoutVDSO = "\xb8\xe4\x00\x00\x00\x0f\x05\xbf\x01\x00\x00\x00" // clock_gettime; MOVL $1, DI
	addToAX     = "\x48\x05"
	jump        = "\xe9"
)

// patch is code for a place of a program.
type patch struct {
	offset, address int64
	code            []byte
}

// clockPatches returns what makes the clock of a program go ahead, in the order in which to write it.
func clockPatches(program []byte, ahead time.Duration) ([]patch, error) {
	f, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return nil, err
	}
	text := f.Section(".text")
	code := program[text.Offset : text.Offset+text.Size]
	branch := bytes.Index(code, []byte(withoutVDSO))
	if branch < 0 || bytes.Count(code, []byte(withoutVDSO)) > 1 {
		return nil, errors.New("time.now is not as it was: see runtime/time_linux_amd64.s")
	}
	load := bytes.LastIndex(code[:branch], []byte(loadSeconds))
	with := func(op string, operand int) []byte {
		return binary.LittleEndian.AppendUint32([]byte(op), uint32(operand))
	}
	at := func(place int, code []byte) patch {
		return patch{int64(text.Offset) + int64(place), int64(text.Addr) + int64(place), code}
	}
	const jumpSize = len(jump) + 4
	added := with(loadSeconds+addToAX, int(ahead/time.Second))
	back := with(jump, load+len(loadSeconds)-(branch+len(added)+jumpSize))
	return []patch{at(branch, slices.Concat(added, back)), at(load, with(jump, branch-load-jumpSize))}, nil
}

// SetClock sets the clock of a node of a [Swarm] to the real time and ahead, which may be negative.
// It stays so when the node starts again. Containers keep the real time.
func (n *Node) SetClock(tb testing.TB, ahead time.Duration) {
	tb.Helper()
	SetClocks(tb, ahead, n)
}

// SetClocks is [Node.SetClock] for several nodes, none of which runs while their clocks differ.
func SetClocks(tb testing.TB, ahead time.Duration, nodes ...*Node) {
	tb.Helper()
	if runtime.GOARCH != "amd64" {
		needs.Extra(tb, "a node's clock can be set only on amd64")
	}
	running := map[*Node][]patch{}
	for _, n := range nodes {
		if n.ahead = ahead; n.Running() {
			_, running[n] = n.patchedClock(tb)
		}
	}
	for n, patches := range running {
		n.Freeze(tb)
		defer n.Thaw(tb)
		n.patchMemory(tb, patches)
	}
}

func (n *Node) patchMemory(tb testing.TB, patches []patch) {
	tb.Helper()
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", n.PID()), os.O_WRONLY, 0)
	if err != nil {
		tb.Fatal(err)
	}
	defer memory.Close()
	for _, p := range patches {
		if _, err := memory.WriteAt(p.code, p.address); err != nil {
			tb.Fatal(err)
		}
	}
}

func (n *Node) patchedClock(tb testing.TB) (program []byte, patches []patch) {
	tb.Helper()
	program, err := os.ReadFile(n.binary)
	if err == nil {
		patches, err = clockPatches(program, n.ahead)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return program, patches
}

// Program returns the path of the node's program, with the node's clock.
func (n *Node) Program(tb testing.TB) string {
	tb.Helper()
	if n.ahead == 0 {
		return n.binary
	}
	program, patches := n.patchedClock(tb)
	for _, p := range patches {
		copy(program[p.offset:], p.code)
	}
	path := n.Path("skep")
	_ = os.Remove(path) // a keeper may run it
	// A process that is forked meanwhile would have the file open for writing, and it could not be run.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, program, 0o700); err != nil { //nolint:gosec // it is a program
		tb.Fatal(err)
	}
	return path
}
