//! Uses the page with the mouse.

use super::formats::{Oracle, SPARSEST, images};
use super::keyboard::write;
use anyhow::{Context, ensure};
use imgcalc_tests::browser::Browser;
use imgcalc_tests::group::Group;
use imgcalc_tests::spec::Spec;
use std::time::Duration;
use thirtyfour::prelude::*;

fn button(start: &str) -> By {
    By::XPath(format!("//button[starts-with(., '{start}')]"))
}

/// Uses every view of a build that has ended, and refines it.
pub async fn views(browser: &Browser, oracle: &Oracle<'_>) -> anyhow::Result<()> {
    browser.click(By::LinkText(oracle.id)).await?;
    browser.shows("formats within the budgets").await?;
    // The answer follows each click. The URL follows only once the clicks have paused.
    const PICKED: &str = "document.querySelector('.answer .format').textContent";
    const MARKS: &str = ".plot .drawing circle:has(title)";
    let agrees = format!("{PICKED} === new URLSearchParams(location.hash.split('?')[1]).get('format')");
    let picked = async || browser.run(&format!("return {PICKED}")).await;
    browser.click(By::Css("tbody tr:last-child button")).await?;
    browser.until(&agrees).await?;
    let last = picked().await?;
    // The chart comes with a request of its own.
    let is_drawn = format!("document.querySelector('{MARKS}')");
    browser.until(&is_drawn).await?;
    // Marks may cover each other.
    for mark in browser.find_all(By::Css(MARKS)).await? {
        mark.scroll_into_view().await?;
        let pointer = browser.action_chain_with_delay(None, Some(Duration::ZERO));
        pointer.move_to_element_center(&mark).click().perform().await?;
        if picked().await? != last {
            break;
        }
    }
    ensure!(picked().await? != last, "no click on the plot picked a format");
    browser.until(&agrees).await?;
    let axis = browser.find(By::Css("[aria-label='Range of sampling']")).await?;
    axis.scroll_into_view().await?;
    let pointer = browser.action_chain_with_delay(None, Some(Duration::ZERO));
    let pointer = pointer.drag_and_drop_element_by_offset(&axis, 0, -110).release();
    pointer.perform().await?;
    browser.until(SPARSEST).await?;
    axis.click().await?;
    browser.until(&format!("!{SPARSEST}")).await?;
    let first = images(browser).await?;
    browser.click(button("Next")).await?;
    browser.shows("Image 2 of").await?;
    ensure!(images(browser).await? != first, "the next image is the same");

    let slider = browser.find(By::Id("bytes")).await?;
    slider.scroll_into_view().await?;
    let pointer = browser.action_chain_with_delay(None, Some(Duration::ZERO));
    let pointer = pointer.drag_and_drop_element_by_offset(&slider, 20, 0).release();
    pointer.perform().await?;
    browser.until("location.hash.includes('bytes=')").await?;
    oracle.agrees(browser).await?;
    refine(browser, oracle).await?;

    for (tab, text) in [
        ("Progress", "Tasks of each worker over time"),
        ("Search", "All, best first"),
        ("Tasks", "Attempted tasks"),
        ("Log", "All lines"),
        ("Workers", "Pools"),
    ] {
        browser.click(By::LinkText(tab)).await?;
        browser.shows(text).await?;
    }
    Ok(())
}

/// Picks a predicted format and has its bucket trained. The page then shows the new answer.
async fn refine(browser: &Browser, oracle: &Oracle<'_>) -> anyhow::Result<()> {
    const MEASURED: &str =
        "[...document.querySelectorAll('td')].filter(cell => cell.innerText.startsWith('measured')).length";
    browser.run("location.hash = location.hash.split('?')[0]").await?;
    browser.shows("Best 16 of 16").await?;
    browser.settled().await?;
    let before = browser.run(&format!("return {MEASURED}")).await?;
    browser
        .click(By::XPath("//tr[td[starts-with(., 'predicted')]]//button"))
        .await?;
    browser.click(button("Measure instead")).await?;
    let is_refined = format!("{MEASURED} > {before} && document.querySelector('h1 .done')");
    browser.until(&is_refined).await?;
    browser.run("location.hash = location.hash.split('?')[0]").await?;
    browser.shows("Best 16 of 16").await?;
    oracle.agrees(browser).await
}

/// Starts a build whose trainings diverge, and retries them.
pub async fn failing_build(browser: &Browser, group: &Group<'_>) -> anyhow::Result<()> {
    let spec = Spec::tiny()
        .with("name", "diverging")
        .with("base", group.sandbox.url("base"))
        .with("training.epochs", 12)
        .with("training.learning_rate", 99.0)
        .with("training.weight_decay", 0.9)
        .with("buckets.sampled", 2)
        .with("buckets.formats_per_bucket", 1);
    browser.click(By::LinkText("New build")).await?;
    browser.click(By::Id("spec")).await?;
    write(browser, group, &spec).await?;
    browser.click(button("Start build")).await?;
    browser.until("document.querySelector('h1 .done')").await?;
    browser.is_usable().await?;
    let failed = group.status()["quarantined"].as_array().context("a list")?.len();
    browser
        .click(button(&format!("Retry {failed} abandoned")))
        .await?;
    browser.click(By::LinkText("Tasks")).await?;
    let again = "[...document.querySelectorAll('tr:has(.quarantined)')].filter(row => row.cells[2].innerText === '2')";
    browser.until(&format!("{again}.length === {failed}")).await?;
    browser.shows("try a lower learning rate").await
}
