// What one page may cost, and why.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace tideline::page {

// Pages that are open at the same time; each has a connection of its own, and the others of the server are for its requests.
inline constexpr std::size_t kPagesMax = 64;
// Of what has changed, for a page that reads slowly: some minutes of a large site.
inline constexpr std::size_t kWaitingBytesMax = std::size_t{16} << 20;
// A question of what if: every link, node and task of a large site by name.
inline constexpr std::size_t kQuestionBytesMax = std::size_t{1} << 20;
// Answers that are shown side by side. Of each the picture that is shown and the next one are kept, 48 MB together; the answer of
// a larger picture is shown without it.
inline constexpr std::size_t kAnswersShown = 12;
inline constexpr std::size_t kPictureBytesMax = std::size_t{2} << 20;
static_assert(2 * kAnswersShown * kPictureBytesMax <= std::size_t{48} << 20);
// All answers together: people see no more, and every one is sent to every page.
inline constexpr std::chrono::milliseconds kBetweenAnswers{250};
// Of a detector that sees a crowd, the surest.
inline constexpr std::size_t kBoxesShown = 100;
// A snapshot in the visit history is scaled down to this: the default quota then holds about 2,000 visits.
inline constexpr std::size_t kSnapshotBytesMax = 120'000;
// Waiting for the history's thread. A node that reconnects delivers hours of results at once.
inline constexpr std::size_t kVisitsWaitingMax = 20'000;
inline constexpr std::size_t kSnapshotsWaitingBytesMax = std::size_t{64} << 20;
inline constexpr std::chrono::minutes kBetweenExpiries{10};
// A full curve takes 2 kB, so the board has at most 80 MB of them. At its longest step, a curve covers 34 hours.
inline constexpr std::size_t kBoardSensorsMax = 10'000;
inline constexpr std::size_t kCurvesPerSensor = 4;
// Another 40 MB for the fields of models that give reasons. Beyond that, a field has a curve only once an alert has named it.
inline constexpr std::size_t kFieldCurvesMax = 20'000;
inline constexpr std::size_t kCurvePointsMax = 120;
inline constexpr std::int64_t kCurveStepMsMax = 1'024'000;
inline constexpr std::size_t kPastAlertsMax = 20;
// On a full board, a sensor that has been silent for this long makes room.
inline constexpr std::chrono::days kSensorMemory{7};
// What a crash may lose: of sensors and their alerts, and of curves, which change with every result and would wear out an SD
// card.
inline constexpr std::chrono::seconds kBetweenSensorSaves{10};
inline constexpr std::chrono::minutes kStoredCurveAgeMax{15};
// Of those in alert, and again of the silent ones, at the top of the page.
inline constexpr std::size_t kSensorsNamed = 3;
// Rows in one response; a search finds the others.
inline constexpr std::size_t kSensorsListed = 100;
// Events that are remembered: a page.
inline constexpr std::size_t kEventsMax = 200;
// What a page shows is so old at most, or older when it takes long to make: then that is a hundredth of the time.
inline constexpr std::chrono::milliseconds kPeriod{1'000};
inline constexpr int kPausesPerLook = 100;
// Also then, a page hears of its site so often. It takes three times this silence for a lost connection.
inline constexpr std::chrono::seconds kHeartbeat{2};
// How far back, and in which steps.
inline constexpr std::chrono::seconds kPart{10};
inline constexpr std::size_t kPartsMax = 30;

}  // namespace tideline::page
