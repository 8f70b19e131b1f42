version: v2
modules:
  - path: .
lint:
  use:
    - STANDARD
  except:
    # The transport deliberately uses Frame in two RPCs, and names messages after their content.
    - RPC_REQUEST_RESPONSE_UNIQUE
    - RPC_REQUEST_STANDARD_NAME
    - RPC_RESPONSE_STANDARD_NAME
    # Services carry the names that grpcurl users type: raftlab.kv.v1.KV.
    - SERVICE_SUFFIX
