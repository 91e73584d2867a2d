//! Generates the keys (ECDSA P-256), certificates and kubeconfigs of a cluster.

use std::path::Path;

use anyhow::Result;
use base64::prelude::{BASE64_STANDARD, Engine};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use serde_json::{Value, json};

use crate::files;

/// A certificate and its key, as PEM.
pub(crate) struct CertifiedKey {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

impl CertifiedKey {
    /// Writes `<dir>/<name>.crt` and `<dir>/<name>.key`.
    pub(crate) fn write(&self, dir: &Path, name: &str) -> Result<()> {
        files::create_dir(dir)?;
        files::write(&dir.join(format!("{name}.crt")), &self.certificate)?;
        files::write_secret(&dir.join(format!("{name}.key")), &self.key)
    }
}

/// A CA whose key is never written to disk.
pub(crate) struct CertificateAuthority {
    issuer: Issuer<'static, KeyPair>,
    certificate: String,
}

impl CertificateAuthority {
    pub(crate) fn new(name: &str) -> Result<Self> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = subject(name, None);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![
            KeyUsagePurpose::DigitalSignature,
            KeyUsagePurpose::KeyCertSign,
        ];
        let certificate = params.self_signed(&key)?.pem();
        Ok(Self {
            issuer: Issuer::new(params, key),
            certificate,
        })
    }

    /// Returns the CA certificate as PEM.
    pub(crate) fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Issues a serving certificate for `names`, which are DNS names or IP addresses.
    pub(crate) fn server(&self, name: &str, names: &[&str]) -> Result<CertifiedKey> {
        let names: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
        let mut params = CertificateParams::new(names)?;
        params.distinguished_name = subject(name, None);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        self.sign(params)
    }

    /// Issues a client certificate that authenticates as `user` in `group`.
    pub(crate) fn client(&self, user: &str, group: Option<&str>) -> Result<CertifiedKey> {
        let mut params = CertificateParams::default();
        params.distinguished_name = subject(user, group);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params)
    }

    fn sign(&self, mut params: CertificateParams) -> Result<CertifiedKey> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        Ok(CertifiedKey {
            certificate,
            key: key.serialize_pem(),
        })
    }
}

/// Writes the key pair that signs service account tokens: `sa.key` and `sa.pub`.
pub(crate) fn write_service_account_keys(dir: &Path) -> Result<()> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    files::create_dir(dir)?;
    files::write_secret(&dir.join("sa.key"), &key.serialize_pem())?;
    files::write(&dir.join("sa.pub"), &key.public_key_pem())
}

/// Returns a self-contained kubeconfig whose only context is `lws-<cluster>`.
pub(crate) fn kubeconfig(cluster: &str, server: &str, ca: &str, client: &CertifiedKey) -> Value {
    let name = format!("lws-{cluster}");
    let cluster =
        json!({"server": server, "certificate-authority-data": BASE64_STANDARD.encode(ca)});
    let user = json!({
        "client-certificate-data": BASE64_STANDARD.encode(&client.certificate),
        "client-key-data": BASE64_STANDARD.encode(&client.key),
    });
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": name,
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": name, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
    })
}

fn subject(name: &str, group: Option<&str>) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    if let Some(group) = group {
        subject.push(DnType::OrganizationName, group);
    }
    subject
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn certificates_and_keys_are_pem_and_only_the_owner_can_read_keys() {
        let dir = tempfile::tempdir().unwrap();
        let ca = CertificateAuthority::new("test-ca").unwrap();
        let pair = ca.server("server", &["127.0.0.1", "localhost"]).unwrap();
        pair.write(dir.path(), "server").unwrap();
        assert!(ca.certificate().starts_with("-----BEGIN CERTIFICATE-----"));
        assert!(pair.key.starts_with("-----BEGIN PRIVATE KEY-----"));
        let mode = dir
            .path()
            .join("server.key")
            .metadata()
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o600);
    }

    #[test]
    fn service_account_public_key_is_pem() {
        let dir = tempfile::tempdir().unwrap();
        write_service_account_keys(dir.path()).unwrap();
        let public = files::read(&dir.path().join("sa.pub")).unwrap();
        assert!(public.starts_with("-----BEGIN PUBLIC KEY-----"), "{public}");
    }
}
