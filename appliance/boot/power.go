package boot

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// action is what happens at the end of a shutdown.
type action string

const (
	reboot   action = "reboot"
	powerOff action = "power off"
)

// power receives shutdown requests as signals. SIGTERM (from the node) and SIGINT (Ctrl-Alt-Del) reboot the machine.
// SIGPWR, SIGUSR1 and SIGUSR2 power it off.
type power struct{ signals chan os.Signal }

func newPower() *power {
	p := &power{make(chan os.Signal, 1)}
	signal.Notify(p.signals, unix.SIGTERM, unix.SIGINT, unix.SIGPWR, unix.SIGUSR1, unix.SIGUSR2)
	// Ctrl-alt-del then sends SIGINT, and the kernel does not restart at once.
	_ = unix.Reboot(unix.LINUX_REBOOT_CMD_CAD_OFF)
	return p
}

func (p *power) wait() action {
	switch <-p.signals {
	case unix.SIGTERM, unix.SIGINT:
		return reboot
	}
	return powerOff
}

// requestShutdown starts a shutdown by sending this process one of the signals that [power] handles.
func requestShutdown(s unix.Signal) { _ = unix.Kill(os.Getpid(), s) }

// signalInit implements /sbin/reboot and /sbin/poweroff: it sends s to the init process, and returns an exit status.
func signalInit(a action, s unix.Signal) int {
	_, _ = fmt.Fprintln(os.Stdout, "The machine will stop its containers and", a) // there is no stdout if the kernel started us
	if err := unix.Kill(1, s); err != nil {
		fmt.Fprintln(os.Stderr, "signal the init process:", err)
		return 1
	}
	return 0
}

const (
	// inputEvent is the size of the kernel's struct input_event: the time (two words), type, code and value.
	inputEvent = 24
	keyEvent   = 1
	powerKey   = 116
)

// watchButtons powers the machine off when a power button is pressed. It returns at once,
// and is called again when there are new devices.
func (hw *hardware) watchButtons(ctx context.Context) {
	devices, _ := filepath.Glob("/dev/input/event*")
	for _, device := range devices {
		if hw.buttons[device] {
			continue
		}
		f, err := os.Open(device)
		if err != nil {
			continue
		}
		hw.buttons[device] = true
		stop := context.AfterFunc(ctx, func() { _ = f.Close() })
		go func() { // until the device is gone
			defer stop()
			defer func() { _ = f.Close() }()
			b := make([]byte, inputEvent)
			for {
				if _, err := f.Read(b); err != nil {
					return
				}
				if pressed(b) {
					hw.journal.log("the power button was pressed")
					requestShutdown(unix.SIGPWR)
				}
			}
		}()
	}
}

// pressed reports whether an input event is a press of the power button.
func pressed(event []byte) bool {
	order := binary.NativeEndian
	isPowerKey := order.Uint16(event[16:]) == keyEvent && order.Uint16(event[18:]) == powerKey
	goesDown := order.Uint32(event[20:]) == 1
	return isPowerKey && goesDown
}
