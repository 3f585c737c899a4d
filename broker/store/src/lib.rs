//! Where an archive is kept: on S3 or in a directory.
