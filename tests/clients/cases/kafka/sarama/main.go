// Makes the Sarama calls with which Terraform's provider Mongey/kafka creates, reads and destroys kafka_acl and
// kafka_user_scram_credential. Takes an address, an administrator, and the name of a new user.
package main

import (
	"log"
	"os"

	"github.com/IBM/sarama"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func same[T comparable](found, expected T) {
	if found != expected {
		log.Panicf("%v instead of %v", found, expected)
	}
}

func acl(broker *sarama.Broker, resource sarama.Resource, user string) {
	entry := sarama.Acl{Principal: "User:" + user, Host: "*", Operation: sarama.AclOperationDescribe, PermissionType: sarama.AclPermissionAllow}
	list := func() []*sarama.ResourceAcls {
		all := sarama.AclFilter{
			ResourceType: resource.ResourceType, ResourcePatternTypeFilter: sarama.AclPatternAny,
			Operation: sarama.AclOperationAny, PermissionType: sarama.AclPermissionAny,
		}
		response := must(broker.DescribeAcls(&sarama.DescribeAclsRequest{Version: 1, AclFilter: all}))
		same(response.Err, sarama.ErrNoError)
		return response.ResourceAcls
	}
	created := must(broker.CreateAcls(&sarama.CreateAclsRequest{Version: 1, AclCreations: []*sarama.AclCreation{{Resource: resource, Acl: entry}}}))
	same(created.AclCreationResponses[0].Err, sarama.ErrNoError)
	same(list()[0].Resource, resource)
	same(*list()[0].Acls[0], entry)
	exact := sarama.AclFilter{
		ResourceType: resource.ResourceType, ResourceName: &resource.ResourceName, ResourcePatternTypeFilter: resource.ResourcePatternType,
		Principal: &entry.Principal, Host: &entry.Host, Operation: entry.Operation, PermissionType: entry.PermissionType,
	}
	deleted := must(broker.DeleteAcls(&sarama.DeleteAclsRequest{Version: 1, Filters: []*sarama.AclFilter{&exact}}))
	same(len(deleted.FilterResponses[0].MatchingAcls), 1)
	same(len(list()), 0)
}

func credential(admin sarama.ClusterAdmin, user string) {
	const mechanism, notFound = sarama.SCRAM_MECHANISM_SHA_256, 91
	for _, iterations := range []int32{4096, 8192} {
		change := []sarama.AlterUserScramCredentialsUpsert{{Name: user, Mechanism: mechanism, Iterations: iterations, Salt: make([]byte, 64), Password: []byte("secret")}}
		same(must(admin.UpsertUserScramCredentials(change))[0].ErrorCode, sarama.ErrNoError)
		same(must(admin.DescribeUserScramCredentials([]string{user}))[0].CredentialInfos[0].Iterations, iterations)
	}
	same(must(admin.DeleteUserScramCredentials([]sarama.AlterUserScramCredentialsDelete{{Name: user, Mechanism: mechanism}}))[0].ErrorCode, sarama.ErrNoError)
	same(must(admin.DescribeUserScramCredentials([]string{user}))[0].ErrorCode, notFound)
}

func main() {
	config := sarama.NewConfig()
	config.Version, config.ClientID = sarama.V2_7_0_0, "terraform-provider-kafka"
	config.Net.SASL.Enable, config.Net.SASL.User, config.Net.SASL.Password = true, os.Args[2], "guest"
	client := must(sarama.NewClient(os.Args[1:2], config))
	for _, resource := range []sarama.Resource{
		{ResourceType: sarama.AclResourceTopic, ResourceName: "shop.", ResourcePatternType: sarama.AclPatternPrefixed},
		{ResourceType: sarama.AclResourceGroup, ResourceName: "*", ResourcePatternType: sarama.AclPatternLiteral},
		{ResourceType: sarama.AclResourceTransactionalID, ResourceName: "till", ResourcePatternType: sarama.AclPatternLiteral},
		{ResourceType: sarama.AclResourceCluster, ResourceName: "kafka-cluster", ResourcePatternType: sarama.AclPatternLiteral},
	} {
		acl(must(client.Controller()), resource, os.Args[3])
	}
	credential(must(sarama.NewClusterAdminFromClient(client)), os.Args[3])
}
