package h2_test

import (
	"context"
	"fmt"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	pb "google.golang.org/grpc/health/grpc_health_v1"

	"raftlab/internal/h2"
)

func Example() {
	store := health.NewServer() // any service with methods that don't block
	server := grpc.NewServer(grpc.Creds(h2.Credentials(insecure.NewCredentials(), h2.Handlers{
		pb.Health_Check_FullMethodName: h2.Unary(store.Check),
	})))
	pb.RegisterHealthServer(server, store)

	lis, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	go server.Serve(lis) //nolint:errcheck // ends with the server
	defer server.Stop()
	conn, err := grpc.NewClient(lis.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		panic(err)
	}
	defer conn.Close() //nolint:errcheck // it has done its work
	answer, err := pb.NewHealthClient(conn).Check(context.Background(), &pb.HealthCheckRequest{})
	fmt.Println(answer.GetStatus(), err)
	// Output: SERVING <nil>
}
