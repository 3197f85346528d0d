package saving_test

import (
	"bufio"
	"os/exec"
	"syscall"
	"testing"

	"skep/exec/containers/saving"
)

func TestHandles_OnlyIfTheSignalReachesAProgramThatReacts(t *testing.T) {
	for _, tt := range []struct {
		script       string
		isInit, want bool
	}{
		{script: `echo; read x`},
		{script: `trap '' TERM; echo; read x`},
		{script: `trap : INT; echo; read x`},
		{script: `trap : TERM; echo; read x`, want: true},
		// Without the subshell, dash would use vfork, around which it blocks all signals for a moment.
		{script: `(exec sh -c 'trap : TERM; echo; read x'); :`},
		{script: `(exec sh -c 'trap : TERM; echo; read x'); :`, isInit: true, want: true},
		{script: `(exec sh -c 'trap "" TERM; echo; read x'); :`, isInit: true},
	} {
		cmd := exec.CommandContext(t.Context(), "dash", "-c", tt.script)
		in, _ := cmd.StdinPipe() // without the pipes, Start fails too
		out, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
			t.Fatal(err)
		}
		if got := (saving.Process{Pid: cmd.Process.Pid, IsInit: tt.isInit}).Handles(syscall.SIGTERM); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
		_ = in.Close()
		_ = cmd.Wait() // read fails
	}
}
