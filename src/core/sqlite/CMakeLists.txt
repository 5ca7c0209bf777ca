tideline_library(sqlite SOURCES database.cpp DEPENDS tideline_base sqlitecpp PRIVATE tideline_platform fmt::fmt)
tideline_test(sqlite_test SOURCES database_test.cpp DEPENDS tideline_sqlite tideline_platform)
