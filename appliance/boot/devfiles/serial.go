package devfiles

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode"
)

// dialout is the group that has the serial ports on Debian, Ubuntu and Alpine.
const dialout = 20

// LinkSerialPorts makes serial/by-id in the directory dev list the USB serial ports that sysfs has now.
func LinkSerialPorts(sys, dev string) error {
	dir := filepath.Join(dev, "serial/by-id")
	wanted := map[string]string{}
	ports, err := os.ReadDir(filepath.Join(sys, "class/tty"))
	if err != nil {
		return err
	}
	for _, p := range ports {
		if id := serialID(filepath.Join(sys, "class/tty", p.Name())); id != "" {
			wanted[filepath.Join(dir, id)] = "../../" + p.Name()
		}
	}
	var errs []error
	links, _ := filepath.Glob(dir + "/*") // the pattern is valid
	for _, link := range links {
		if to, _ := os.Readlink(link); to != wanted[link] {
			errs = append(errs, os.Remove(link))
		}
	}
	for link, to := range wanted {
		port := filepath.Join(dir, to)
		errs = append(errs, os.Chown(port, 0, dialout), os.Chmod(port, 0o660), os.MkdirAll(dir, 0o755))
		if err := os.Symlink(to, link); !errors.Is(err, fs.ErrExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// serialID returns udev's name for the port with a directory in sysfs, or "" if that is not on USB.
func serialID(tty string) string {
	usbInterface, err := filepath.EvalSymlinks(filepath.Join(tty, "device"))
	if err != nil {
		return ""
	}
	// A modem (ttyACM) is an interface itself. A converter (ttyUSB) has numbered ports below its interface.
	suffix := ""
	if port := attribute(usbInterface, "port_number"); port != "" {
		suffix = "-port" + port
		usbInterface = filepath.Dir(usbInterface)
	}
	number := attribute(usbInterface, "bInterfaceNumber")
	if number == "" {
		return ""
	}
	device := filepath.Dir(usbInterface)
	name := cmp.Or(attribute(device, "manufacturer"), attribute(device, "idVendor")) + "_" +
		cmp.Or(attribute(device, "product"), attribute(device, "idProduct"))
	if serial := attribute(device, "serial"); serial != "" {
		name += "_" + serial
	}
	return "usb-" + name + "-if" + number + suffix
}

// attribute returns a device's attribute as part of a file name, or "" if it has none.
func attribute(dir, name string) string {
	text, _ := os.ReadFile(filepath.Join(dir, name))
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII || unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("#+-.:=@", r) {
			return r
		}
		return '_'
	}, strings.Join(strings.Fields(string(text)), "_"))
}
