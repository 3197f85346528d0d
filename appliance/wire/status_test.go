package wire_test

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/moby/moby/api/types/swarm"

	"skep/appliance/wire"
	"skep/store/object"
	"skep/store/plaintext"
)

// randomText is what a program may say: letters of all lengths, and bytes.
func randomText(r *rand.Rand) string {
	var b strings.Builder
	for range r.IntN(3) * r.IntN(3000) {
		if r.IntN(50) == 0 {
			b.WriteByte(byte(r.IntN(256)))
		} else {
			b.WriteString([]string{"a", "ü", "木", "🐝"}[r.IntN(4)])
		}
	}
	return b.String()
}

func randomStatus(r *rand.Rand) swarm.TaskStatus {
	s := swarm.TaskStatus{
		Timestamp: time.Unix(r.Int64N(1<<uint(r.IntN(62)+1)), r.Int64()), State: swarm.TaskState(randomText(r)),
		Message: randomText(r), Err: randomText(r),
	}
	if r.IntN(2) == 0 {
		s.State = swarm.TaskStateFailed
		s.ContainerStatus = &swarm.ContainerStatus{ContainerID: randomText(r), PID: r.Int(), ExitCode: -r.Int()}
	}
	for range r.IntN(2) * r.IntN(4000) {
		s.PortStatus.Ports = append(s.PortStatus.Ports, swarm.PortConfig{Name: "port", TargetPort: r.Uint32()})
	}
	return s
}

// Whatever a task says goes to a manager that decodes strictly, as all have.
func TestNewTaskStatus_IsReadable(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1)) //nolint:gosec // a property is tried, not a secret made
		want := randomStatus(r)
		told, size := wire.NewTaskStatus("t1", object.TaskReport{TaskStatus: want})
		b, err := send(&wire.Message{Statuses: &wire.Statuses{Sequence: 1, Tasks: []wire.TaskStatus{told}}})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if size > 1<<16 || len(b) > size+64 {
			t.Fatalf("seed %d: %d bytes in a frame, said to be %d", seed, len(b), size)
		}
		var got wire.Message
		if err := object.Decode(b[4:], &got); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		s := got.Statuses.Tasks[0].Status
		if want.State == swarm.TaskStateFailed && s.State != want.State {
			t.Fatalf("seed %d: state %q", seed, s.State)
		}
		defused := plaintext.Defuse(want.Err)
		if utf8.ValidString(want.Err) && !strings.HasPrefix(s.Err, defused[:min(len(defused), 8)]) {
			t.Fatalf("seed %d: error %.40q was %.40q", seed, s.Err, want.Err)
		}
	}
}

// A node that does not see to its texts is understood, too.
func TestReceive_TakesTextsThatAreNotUTF8(t *testing.T) {
	b, err := object.Encode(&wire.Message{Error: &wire.Error{Text: "caf\xe9 \xf0\x9f\x90 木"}})
	if err != nil {
		t.Fatal(err)
	}
	m, err := receive(frame(string(b)))
	if err != nil {
		t.Fatal(err)
	}
	if want := "caf? ??? 木"; m.Error.Text != want {
		t.Errorf("got %q, want %q", m.Error.Text, want)
	}
}

// The other node may run 1.2.0 at any level, and refuses a field that it does not know.
func TestServed_TravelsInTheStatusMessage(t *testing.T) {
	const text = "started; serves: 80"
	task := &object.Task{ID: "t1", Status: swarm.TaskStatus{Message: "started"}, Served: object.Served{Ports: []uint16{80}}}
	told, _ := wire.NewTaskStatus(task.ID, task.Report())
	if told.Status.Message != text || !reflect.DeepEqual(told.Report(), task.Report()) {
		t.Errorf("the report is sent as %+v, and read as %+v", told, told.Report())
	}
	item, err := wire.Pack(task)
	var sent object.Task
	if err = errors.Join(err, object.Decode(item.Data, &sent)); err != nil || sent.Status.Message != text || !sent.Served.IsZero() {
		t.Errorf("the task is sent as %+v, %v", sent, err)
	}
	if got, err := item.Unpack(); err != nil || !reflect.DeepEqual(got, task) {
		t.Errorf("the task is read as %+v, %v", got, err)
	}
}

// Docker's client prints these texts as they are, and a container decides what its last log line is.
func TestNewTaskStatus_HasNoEscapeCodes(t *testing.T) {
	const text = "\x1b[31mpanic\x1b[0m \x1b]0;title\a\nat main"
	told, _ := wire.NewTaskStatus("t1", object.TaskReport{TaskStatus: swarm.TaskStatus{Message: text, Err: text}})
	if want := "panic ?]0;title?\nat main"; told.Status.Message != want || told.Status.Err != want {
		t.Errorf("got %q and %q, want %q", told.Status.Message, told.Status.Err, want)
	}
}
