package experiment

// Why a Catalog is a value, and there is no registry: two catalogs can exist in one program, and a
// test can change its own. Others add their parts by building a binary of their own with cli.Main.
// Plugins that are loaded at run time would tie them to one toolchain and one operating system.
