package client

import (
	"path"

	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A methodKind determines when it is safe to retry a method.
type methodKind uint8

const (
	// kindWrite may be retried only if the previous attempt was certainly not applied.
	kindWrite methodKind = iota
	// kindRead has no effect and may always be retried.
	kindRead
	// kindSessionWrite is applied at most once, however often it is sent.
	kindSessionWrite
	// kindDeclarative requests a certain state of the cluster. A retry either finds that state or
	// waits for the change that is in progress.
	kindDeclarative
)

// A method describes how the client treats an RPC.
type method struct {
	path       string
	kind       methodKind
	forceUnary bool // never batch the call
	anyCluster bool // the node may belong to any cluster, or to none
	isAdmin    bool // changes the cluster; with TLS, a follower may be unable to forward it
	failsFast  bool // a node without a leader may reject the call early; see Client.withFailFast
}

func (m method) name() string { return path.Base(m.path) }

var (
	methodPut            = method{path: kvv1.KV_Put_FullMethodName, kind: kindWrite}
	methodGet            = method{path: kvv1.KV_Get_FullMethodName, kind: kindRead, failsFast: true}
	methodDelete         = method{path: kvv1.KV_Delete_FullMethodName, kind: kindWrite}
	methodCompareAndSwap = method{path: kvv1.KV_CompareAndSwap_FullMethodName, kind: kindWrite}
	methodScan           = method{path: kvv1.KV_Scan_FullMethodName, kind: kindRead, failsFast: true}
	methodBatch          = method{path: kvv1.KV_Batch_FullMethodName, kind: kindWrite}

	// A probe must not queue behind the calls on a busy stream.
	methodProbe = method{path: kvv1.KV_Get_FullMethodName, kind: kindRead, forceUnary: true}

	// Opening a session counts as a read, because it writes no key and a surplus session just expires.
	methodOpenSession  = method{path: kvv1.KV_OpenSession_FullMethodName, kind: kindRead}
	methodRenewSession = method{path: kvv1.KV_RenewSession_FullMethodName, kind: kindSessionWrite}
	methodCloseSession = method{path: kvv1.KV_CloseSession_FullMethodName, kind: kindSessionWrite}

	methodInit     = method{path: clusterv1.Cluster_Init_FullMethodName, kind: kindWrite, anyCluster: true}
	methodDescribe = method{path: clusterv1.Cluster_Describe_FullMethodName, kind: kindRead, anyCluster: true}
	methodStatus   = method{path: clusterv1.Cluster_Status_FullMethodName, kind: kindRead, anyCluster: true}

	methodAddLearner         = adminMethod(clusterv1.Cluster_AddLearner_FullMethodName, kindDeclarative)
	methodChangeMembership   = adminMethod(clusterv1.Cluster_ChangeMembership_FullMethodName, kindDeclarative)
	methodRemoveNode         = adminMethod(clusterv1.Cluster_RemoveNode_FullMethodName, kindDeclarative)
	methodTransferLeadership = adminMethod(clusterv1.Cluster_TransferLeadership_FullMethodName, kindWrite)
)

func adminMethod(path string, kind methodKind) method {
	return method{path: path, kind: kind, isAdmin: true}
}
