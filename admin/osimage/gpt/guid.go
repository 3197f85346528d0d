package gpt

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
)

// GUID is a GUID in the byte order of the disk: its first three parts are little endian.
type GUID [16]byte

// The partition types of Skep's disks.
var (
	BasicData = must("EBD0A0A2-B9E5-4433-87C0-68B6B72699C7")
	BIOSBoot  = must("21686148-6449-6E6F-744E-656564454649")
	EFISystem = must("C12A7328-F81F-11D2-BA4B-00A0C93EC93B")
	LinuxData = must("0FC63DAF-8483-4772-8E79-3D69D8477DE4")
)

// RandomGUID returns a new GUID.
func RandomGUID() GUID {
	var b [16]byte
	rand.Read(b[:]) // never fails
	return fromBytes(b, 4)
}

// NamedGUID returns a GUID that is made from a name. The same name gives the same GUID.
func NamedGUID(name string) GUID {
	sum := sha256.Sum256([]byte(name))
	return fromBytes([16]byte(sum[:16]), 8)
}

// ParseGUID parses a GUID with hyphens.
func ParseGUID(s string) (GUID, error) {
	b, err := hex.DecodeString(strings.ReplaceAll(s, "-", ""))
	if err != nil || len(b) != 16 || len(s) != 36 || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return GUID{}, fmt.Errorf("%q is not a GUID", s)
	}
	return swapped([16]byte(b)), nil
}

func (g GUID) String() string {
	b := swapped(g)
	return strings.ToUpper(fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]))
}

// fromBytes sets version and variant (RFC 9562).
func fromBytes(b [16]byte, version byte) GUID {
	b[6] = b[6]&0x0f | version<<4
	b[8] = b[8]&0x3f | 0x80
	return swapped(b)
}

// swapped converts between the byte order of the text form and that of the disk.
func swapped(b [16]byte) GUID {
	g := GUID(b)
	binary.LittleEndian.PutUint32(g[0:], binary.BigEndian.Uint32(b[0:]))
	binary.LittleEndian.PutUint16(g[4:], binary.BigEndian.Uint16(b[4:]))
	binary.LittleEndian.PutUint16(g[6:], binary.BigEndian.Uint16(b[6:]))
	return g
}

func must(s string) GUID {
	g, err := ParseGUID(s)
	if err != nil {
		panic(err)
	}
	return g
}
