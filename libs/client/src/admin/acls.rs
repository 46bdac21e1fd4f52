//! Creating, describing and deleting ACLs (KIP-140).
//!
//! Any broker describes ACLs, and changes go to the controller. The protocol has a result for each
//! change, but these methods return only the first error.

use super::acl_types::{
    AclBinding, AclEntry, AclFilter, AclOperation, AclPermission, AclResourceType, PatternType,
    ResourcePattern,
};
use crate::Error;
use crate::client::Client;
use crate::wire::messages::create_acls_request::AclCreation;
use crate::wire::messages::delete_acls_request::DeleteAclsFilter;
use crate::wire::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, StrBytes};

impl Client {
    pub async fn describe_acls(&self, filter: &AclFilter) -> Result<Vec<AclBinding>, Error> {
        let mut request = DescribeAclsRequest::default();
        request.resource_type_filter = filter.resource_type.code();
        request.resource_name_filter = filter.name.clone().map(StrBytes::from_string);
        request.pattern_type_filter = filter.pattern_type.code();
        request.principal_filter = filter.principal.clone().map(StrBytes::from_string);
        request.host_filter = filter.host.clone().map(StrBytes::from_string);
        request.operation = filter.operation.code();
        request.permission_type = filter.permission.code();
        self.retry("describeAcls", || async {
            let response = self.query(&request).await?;
            Error::check(response.error_code, response.error_message.as_deref())?;
            let acls = response.resources.iter().flat_map(|found| {
                found.acls.iter().map(|acl| AclBinding {
                    pattern: pattern(
                        found.resource_type,
                        &found.resource_name,
                        found.pattern_type,
                    ),
                    entry: entry(
                        &acl.principal,
                        &acl.host,
                        acl.operation,
                        acl.permission_type,
                    ),
                })
            });
            Ok(acls.collect())
        })
        .await
    }

    /// Creates the ACLs that do not exist yet. On error, some of them may have been created.
    pub async fn create_acls(&self, acls: &[AclBinding]) -> Result<(), Error> {
        let creations = acls.iter().map(|AclBinding { pattern, entry }| {
            let mut creation = AclCreation::default();
            creation.resource_type = pattern.resource_type.code();
            creation.resource_name = StrBytes::from_string(pattern.name.clone());
            creation.resource_pattern_type = pattern.pattern_type.code();
            creation.principal = StrBytes::from_string(entry.principal.clone());
            creation.host = StrBytes::from_string(entry.host.clone());
            creation.operation = entry.operation.code();
            creation.permission_type = entry.permission.code();
            creation
        });
        let mut request = CreateAclsRequest::default();
        request.creations = creations.collect();
        self.retry("createAcls", || async {
            let response = self.controller().await?.send(&request).await?;
            for result in &response.results {
                Error::check(result.error_code, result.error_message.as_deref())?;
            }
            check_result_count(response.results.len(), acls.len())
        })
        .await
    }

    /// Deletes the ACLs that match any of the filters, and returns them. After a retry, the list
    /// lacks those that an earlier attempt deleted.
    pub async fn delete_acls(&self, filters: &[AclFilter]) -> Result<Vec<AclBinding>, Error> {
        let encoded = filters.iter().map(|filter| {
            let mut encoded = DeleteAclsFilter::default();
            encoded.resource_type_filter = filter.resource_type.code();
            encoded.resource_name_filter = filter.name.clone().map(StrBytes::from_string);
            encoded.pattern_type_filter = filter.pattern_type.code();
            encoded.principal_filter = filter.principal.clone().map(StrBytes::from_string);
            encoded.host_filter = filter.host.clone().map(StrBytes::from_string);
            encoded.operation = filter.operation.code();
            encoded.permission_type = filter.permission.code();
            encoded
        });
        let mut request = DeleteAclsRequest::default();
        request.filters = encoded.collect();
        self.retry("deleteAcls", || async {
            let response = self.controller().await?.send(&request).await?;
            let mut deleted = Vec::new();
            for result in &response.filter_results {
                Error::check(result.error_code, result.error_message.as_deref())?;
                for acl in &result.matching_acls {
                    Error::check(acl.error_code, acl.error_message.as_deref())?;
                    deleted.push(AclBinding {
                        pattern: pattern(acl.resource_type, &acl.resource_name, acl.pattern_type),
                        entry: entry(
                            &acl.principal,
                            &acl.host,
                            acl.operation,
                            acl.permission_type,
                        ),
                    });
                }
            }
            check_result_count(response.filter_results.len(), filters.len())?;
            Ok(deleted)
        })
        .await
    }
}

/// Checks that every change has a result, so that a missing one does not count as a success.
fn check_result_count(found: usize, expected: usize) -> Result<(), Error> {
    if found == expected {
        Ok(())
    } else {
        Err(Error::Invalid(format!(
            "the broker sent {found} results for {expected} ACL changes"
        )))
    }
}

fn pattern(resource_type: i8, name: &str, pattern_type: i8) -> ResourcePattern {
    ResourcePattern {
        resource_type: AclResourceType::from_code(resource_type),
        name: name.to_owned(),
        pattern_type: PatternType::from_code(pattern_type),
    }
}

fn entry(principal: &str, host: &str, operation: i8, permission: i8) -> AclEntry {
    AclEntry {
        principal: principal.to_owned(),
        host: host.to_owned(),
        operation: AclOperation::from_code(operation),
        permission: AclPermission::from_code(permission),
    }
}
