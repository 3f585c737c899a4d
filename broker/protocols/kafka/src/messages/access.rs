//! The types for the Kafka requests and responses about ACLs (KIP-140), SCRAM credentials (KIP-554) and client quotas
//! (KIP-546).

use bytes::Bytes;

use crate::Code;
use crate::codec::structures;

pub type DescribeAclsRequest = AclFilter;

structures! {
    /// Null and 1 match anything.
    AclFilter {
        kind: i8 = 1, name: Option<String>, pattern_type: i8 = 1, principal: Option<String>, host: Option<String>,
        operation: i8 = 1, permission: i8 = 1,
    }
    DescribeAclsResponse { throttle_ms: i32, code: Code, text: Option<String>, resources: Vec<ResourceAcls> }
    ResourceAcls { kind: i8, name: String, pattern_type: i8, acls: Vec<AclEntry> }
    AclEntry { principal: String, host: String, operation: i8, permission: i8 }

    CreateAclsRequest { acls: Vec<NewAcl> }
    NewAcl { kind: i8, name: String, pattern_type: i8, principal: String, host: String, operation: i8, permission: i8 }
    CreateAclsResponse { throttle_ms: i32, results: Vec<CreatedAcl> }
    CreatedAcl { code: Code, text: Option<String> }

    DeleteAclsRequest { filters: Vec<AclFilter> }
    DeleteAclsResponse { throttle_ms: i32, results: Vec<DeletedAcls> }
    DeletedAcls { code: Code, text: Option<String>, acls: Vec<DeletedAcl> }
    DeletedAcl {
        code: Code, text: Option<String>, kind: i8, name: String, pattern_type: i8, principal: String, host: String,
        operation: i8, permission: i8,
    }

    /// Without `users`, it asks for all.
    DescribeCredentialsRequest { users: Vec<UserName> }
    UserName { name: String }
    DescribeCredentialsResponse { throttle_ms: i32, code: Code, text: Option<String>, users: Vec<UserCredentials> }
    UserCredentials { user: String, code: Code, text: Option<String>, credentials: Vec<CredentialInfo> }
    CredentialInfo { mechanism: i8, iterations: i32 }

    AlterCredentialsRequest { deletions: Vec<OldCredential>, upsertions: Vec<NewCredential> }
    OldCredential { user: String, mechanism: i8 }
    NewCredential { user: String, mechanism: i8, iterations: i32, salt: Bytes, salted_password: Bytes }
    AlterCredentialsResponse { throttle_ms: i32, results: Vec<AlteredUser> }
    AlteredUser { user: String, code: Code, text: Option<String> }

    DescribeQuotasRequest { filters: Vec<QuotaFilter>, is_strict: bool }
    QuotaFilter { entity_type: String, match_type: i8, name: Option<String> }
    DescribeQuotasResponse { throttle_ms: i32, code: Code, text: Option<String>, quotas: Vec<EntityQuotas> }
    EntityQuotas { entity: Vec<EntityPart>, values: Vec<QuotaValue> }
    /// Without a name, it is the default for all of its type.
    EntityPart { entity_type: String, name: Option<String> }
    QuotaValue { key: String, value: f64 }

    AlterQuotasRequest { entries: Vec<QuotaAlteration>, validate_only: bool }
    QuotaAlteration { entity: Vec<EntityPart>, edits: Vec<QuotaEdit> }
    QuotaEdit { key: String, value: f64, removes: bool }
    AlterQuotasResponse { throttle_ms: i32, results: Vec<AlteredEntity> }
    AlteredEntity { code: Code, text: Option<String>, entity: Vec<EntityPart> }
}
