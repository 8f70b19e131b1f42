package cli

import "raftlab/kv/setting"

// PeerFastPath is the name of a setting that raftkv had until release 0.2.0. Nodes now behave as
// they did with the value off, so command lines and experiment files may still ask for that.
const PeerFastPath = "peer-fast-path"

// CheckPeerFastPath returns a *setting.Error unless value is off.
func CheckPeerFastPath(value string) error {
	if value == "off" {
		return nil
	}
	return setting.Errorf(PeerFastPath, value,
		"is no longer supported, because all Raft messages go through grpc-go: remove the setting (only off is accepted)")
}
