// Package crypt encrypts the data partition of the OS image. It has three parts: the LUKS2 volume, the TPM that lets
// a machine open the volume without a person, and the keys.
//
// The files luks*.go create and open LUKS2 volumes, and map them with the kernel's dm-crypt. They write what
// cryptsetup writes by default, AES-XTS with a key of 512 bits, so that cryptsetup opens the volume. They read the
// volumes that they made, also after cryptsetup has added keys. The header is stored twice, and each change writes
// one copy after the other, so a power cut leaves the volume with the old keys or the new ones.
//
// The file tpm.go seals a secret to a machine's TPM 2.0 and its Secure Boot state. That state is PCR 7: whether
// Secure Boot is on, its keys, and which of them have verified the boot loader and the kernel. It does not depend on
// their versions, so a secret survives updates. Nothing is stored in the TPM: the key that protects a secret is
// derived anew each time.
//
// The file vault.go manages the keys. A partition that the TPM opens has two. One is random and sealed to the TPM; it
// is replaced whenever the Secure Boot state may differ. The other is the recovery key, which an operator enters if
// the TPM fails. It is derived from the volume's key, so no crash can lose it while the partition is open. Any other
// partition has one key that a person chose.
package crypt
