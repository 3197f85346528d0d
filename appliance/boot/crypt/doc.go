// Package crypt encrypts the data partition of the OS image: its LUKS2 volume, the keys that open it,
// and the TPM that keeps one of them.
//
// The part in luks*.go creates and opens LUKS2 volumes, and maps them with the kernel's dm-crypt.
//
// It writes what cryptsetup writes by default, AES-XTS with a key of 512 bits, so that cryptsetup
// opens the volume. It reads the volumes that it made, also after cryptsetup has added keys to them.
//
// The header is stored twice, and each change writes one copy after the other. So a power cut
// leaves the volume with the old keys or the new ones.
//
// The file tpm.go seals a secret to a machine's TPM 2.0 and its Secure Boot state.
//
// The state is PCR 7: whether Secure Boot is on, its keys, and which of them have verified the boot
// loader and the kernel. It does not depend on their versions, so a secret survives updates.
// Nothing is stored in the TPM: the key that protects a secret is derived anew each time.
//
// The file vault.go manages the keys of an encrypted data partition.
//
// A partition that its TPM opens has two keys. One is random and sealed to the TPM; it is replaced
// whenever the Secure Boot state may differ. The other is the recovery key, for people. It is derived
// from the volume's key, so no crash can lose it while the partition is open. Any other partition
// has one key that a person chose.
package crypt
