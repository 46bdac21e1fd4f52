//! Read-only access to the column families. It takes no lock and modifies nothing, so it works next
//! to a running broker.

use super::database::Database;
use super::settings::{self, RocksSettings};
use super::{descriptors, main_families, name};
use millrace_storage::column_families::{ColumnFamily, Error, PACKED_FAMILIES};
use rocksdb::{ColumnFamilyDescriptor, DEFAULT_COLUMN_FAMILY_NAME};
use std::path::Path;

/// The column families as of their last flush before opening.
pub struct ReadOnlyColumnFamilies {
    main: Database,
    packed: Vec<Database>,
}

/// The column family and key range of one SST file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SstFileInfo {
    pub family: ColumnFamily,
    pub first_key: Vec<u8>,
    pub last_key: Vec<u8>,
}

impl ReadOnlyColumnFamilies {
    pub fn open(path: &Path) -> Result<ReadOnlyColumnFamilies, Error> {
        let settings = RocksSettings::default();
        let cache = settings::cache(&settings);
        let options = settings::database(&settings);
        let packed = (0..PACKED_FAMILIES)
            .map(|n| {
                let options = settings::packed(&cache);
                let family = ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, options);
                let dir = path.join(name(ColumnFamily::Packed(n)));
                Database::open_read_only(&dir, &settings::database(&settings), vec![family])
            })
            .collect::<Result<_, _>>()?;
        let main = Database::open_read_only(path, &options, descriptors(&cache))?;
        Ok(ReadOnlyColumnFamilies { main, packed })
    }

    /// Visits rows with `from <= key < to` in ascending order, until `visit` returns false.
    pub fn scan(
        &self,
        family: ColumnFamily,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        const READAHEAD_BYTES: usize = 1 << 20;
        let (database, name) = match family {
            ColumnFamily::Packed(n) => (
                &self.packed[usize::from(n)],
                DEFAULT_COLUMN_FAMILY_NAME.to_owned(),
            ),
            ColumnFamily::Records(_) | ColumnFamily::Rows => (&self.main, name(family)),
        };
        database.scan(database.cf(&name)?, from, to, READAHEAD_BYTES, visit)
    }

    /// Describes the SST file named `file` (for example `000012.sst`) in the given packed column
    /// family, or in the main database if `packed` is `None`. Returns `None` if it is not a live
    /// file there.
    pub fn table(&self, packed: Option<u8>, file: &str) -> Result<Option<SstFileInfo>, Error> {
        let database = match packed {
            Some(n) => match self.packed.get(usize::from(n)) {
                Some(database) => database,
                None => return Ok(None),
            },
            None => &self.main,
        };
        let live = database
            .db
            .live_files()
            .map_err(|error| database.error(error))?;
        let found = live
            .into_iter()
            .find(|live| live.name.trim_start_matches('/') == file);
        Ok(found.and_then(|live| {
            let mut families = main_families();
            Some(SstFileInfo {
                family: match packed {
                    Some(n) => ColumnFamily::Packed(n),
                    None => families.find(|family| name(*family) == live.column_family_name)?,
                },
                first_key: live.start_key?,
                last_key: live.end_key?,
            })
        }))
    }
}
