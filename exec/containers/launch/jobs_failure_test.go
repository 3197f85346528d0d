package launch

import "testing"

func TestStartCode_IsDockers(t *testing.T) {
	for text, want := range map[string]int{
		`exec: "x": executable file not found in $PATH`:        127,
		`exec: "/bin/sh/x": stat /bin/sh/x: not a directory`:   127,
		`exec: "/etc": is a directory`:                         126,
		`exec: "/etc/passwd": permission denied`:               126,
		"unable to apply cgroup configuration: device is busy": 128,
	} {
		if got := StartCode(text); got != want {
			t.Errorf("%s: exit code %d, want %d", text, got, want)
		}
	}
}
